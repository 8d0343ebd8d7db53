"""The programs of the matrix, each with the check that compares its runs with the rows."""

import asyncio
from contextlib import suppress
from itertools import count

import fusee
from fusee import Context, Retry, Signal
from tests.integrations.matrix.setups import BY_OPTION, NO_TIMEOUT
from tests.support.waiting import until


class Payments:
    """Runs of one transactional step, which writes a row and returns what it has written."""

    def __init__(self, site, driver=None):
        self.site, self._driver = site, driver or site.setup.driver
        self.outcomes = {}
        """What each workflow was told: the step's result, or "failed" and the error."""
        self.causes = {}
        """What was done to each run."""
        self.is_cancelled = False
        """Whether the test has cancelled a run."""
        self._calls, self._names = count(), count()
        self.connect()

        @fusee.workflow(name=f"pay_{self._driver}")
        async def pay(ctx: Context) -> str:
            try:
                self.outcomes[ctx.info.id] = await ctx.step(self._debit, ctx.info.id)
            except (Exception, asyncio.CancelledError) as error:
                self.outcomes[ctx.info.id] = f"failed: {error!r}"
            return self.outcomes[ctx.info.id]

        self.workflow = pay

    def connect(self):
        """Let later runs use a new application, which has never connected."""
        self.app = self.site.open_app(self._driver)

        level, option = self.site.setup.level, None
        if level == BY_OPTION:
            level = option = "serializable"

        # A second attempt could hide a wrong failure.
        @self.app.step(name="debit", retry=Retry(1), isolation_level=option)
        async def debit(sql, name: str) -> str:
            entry = f"{name} by call {next(self._calls)}"
            insert = f"INSERT INTO entries VALUES ('{entry}')"
            rows = await sql(f"{insert} RETURNING current_setting('transaction_isolation')")
            assert rows[0][0] == level
            return entry

        self._debit = debit

    async def start(self, engine, *breaks):
        name = f"{self._driver}-{next(self._names)}"
        self.causes[name] = breaks
        self.site.proxy.arm(*breaks)
        return await engine.start(self.workflow, name)

    def violations(self):
        """Return how the runs, which must have ended, break the rule."""
        entries, found = self.site.query("SELECT name FROM entries"), []
        for name, cause in self.causes.items():
            outcome = self.outcomes[name]
            rows = [one for one in entries if one.startswith(f"{name} ")]
            # Only on a slow machine does a timeout end the function's own statements.
            may_fail = self.site.setup.timeout != NO_TIMEOUT and "timeout" in outcome
            may_fail |= "CancelledError" in outcome and self.is_cancelled
            if rows != ([] if outcome.startswith("failed") and may_fail else [outcome]):
                found.append(f"{name} was told {outcome!r}, and has the rows {rows}: {cause}")
        return found


async def reason_of(run):
    """Return why the step of a run waits, or "" if it does not say."""
    return "".join(one.last_error or "" for one in (await run.describe()).pending)


added = Signal[int]("added")


class Orders:
    """Transactions that write an order, start its run and send it two signals."""

    def __init__(self, site):
        self.site = site
        self.causes = {}
        self._names = count()

        @fusee.workflow(name="ship")
        async def ship(ctx: Context) -> list[int]:
            items = []
            while not items or items[-1]:
                items.append(await ctx.wait_for(added))
            return items

        @fusee.workflow(name="notify")
        async def notify(ctx: Context) -> None:
            """It ends at once, so a start that came twice would have two runs."""

        self.workflows = self._ship, self._notify = ship, notify

    async def place(self, app, cause=None, db=None):
        """Write an order. If this returns False, only its row says whether it has committed."""
        name = f"order-{next(self._names)}"
        self.causes[name] = cause

        async def write(sql):
            await sql.enter(name)
            await sql.start(self._ship, name)
            await sql.start(self._notify, f"{name}-mail", reuse="allow")
            for item in (1, 2):
                await sql.signal(name, added, item)

        with suppress(Exception):
            await app.transact(write, db)
            return True
        return False

    async def place_until_committed(self, app):
        """Write orders until one has met no timeout."""
        await until(lambda: self.place(app))

    @staticmethod
    def first_relay(db, engine):
        """Return a relay whose leases never lapse by themselves, however slow the machine is."""
        return db.relay(engine, lease="1h", keep=None)

    @staticmethod
    def next_relay(db, engine):
        """Return a relay that takes over at once, because it ignores so long a lease."""
        return db.relay(engine, lease="2s", poll=0.05, keep=None)

    def is_delivered(self):
        return not self.site.query("SELECT id FROM fusee_outbox WHERE NOT is_refused LIMIT 1")

    async def violations(self, engine):
        """Return how the runs differ from the orders. The outbox must have been delivered."""
        orders = self.site.query("SELECT name FROM entries WHERE name LIKE 'order-%'")
        assert orders
        found = self.site.query("SELECT workflow_id || ': ' || error FROM fusee_outbox")
        for name, cause in self.causes.items():
            got = await _items_of(engine.get(self._ship, name))
            got = got, await _ordinal_of(engine.get(self._notify, f"{name}-mail"))
            if got != (([1, 2, 0], 1) if name in orders else (None, 0)):
                found.append(f"{name} has {orders.count(name)} rows, and the runs {got}: {cause}")
        return found


async def _items_of(run):
    with suppress(fusee.RunNotFound):
        await run.signal(added, 0)
        return await run.result()
    return None


async def _ordinal_of(run):
    with suppress(fusee.RunNotFound):
        return (await run.describe()).ordinal
    return 0
