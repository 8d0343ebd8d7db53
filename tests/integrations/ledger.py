"""A ledger of transfers in real processes, and the judge of what they leave in the database.

    python -m tests.integrations.ledger sweep FLAVOUR URL DIR [PREFIX OF THE POINTS]
    python -m tests.integrations.ledger replica FLAVOUR URL DIR NAME a=HOST:PORT,b=...

`sweep` places an order in a process that kills itself at one point, once for every point: before
and after each statement that writes, and after each commit. It prints those points.
`replica` serves until its stdin ends.
"""

import asyncio
import os
import signal
import sys
import traceback
from collections import Counter
from contextlib import suppress

import sqlalchemy as sa

import fusee
from fusee import Cluster, Context, Engine, Signal
from tests.integrations.apps import ASYNC, open_app
from tests.support.waiting import until

approve = Signal[int]("approve")


class Ledger:
    """Each order moves some cents from account 0 to account 1, in two steps."""

    def __init__(self, app):
        self.app = app

        @app.step(name="book")
        async def book(sql, name: str, account: int, cents: int) -> None:
            await sql(f"UPDATE accounts SET cents = cents + {cents} WHERE id = {account}")
            await sql.enter(f"{name} {account}")

        @fusee.workflow(name="transfer")
        async def transfer(ctx: Context, name: str, cents: int) -> int:
            await ctx.step(book, name, 0, -cents)
            approved = await ctx.wait_for(approve)
            await ctx.step(book, name, 1, approved)
            return approved

        self.transfer = transfer

    def create_tables(self):
        self.app.query("CREATE TABLE orders (name TEXT, cents INT)")
        self.app.query("CREATE TABLE accounts (id INT, cents INT)")
        self.app.query("INSERT INTO accounts VALUES (0, 0), (1, 0)")

    async def place(self, name, cents, *, commits):
        async def write(sql):
            await sql(f"INSERT INTO orders VALUES ('{name}', {cents})")
            # Only the request ID keeps a second delivery from starting a second run.
            await sql.start(self.transfer, name, name, cents, reuse="allow")
            await sql.signal(name, approve, cents)
            if not commits:
                raise LookupError

        with suppress(LookupError):
            await self.app.transact(write)

    def is_outbox_empty(self):
        return not self.app.query("SELECT 1 FROM fusee_outbox WHERE NOT is_refused")

    def violations(self, runs):
        """Judge the database beside the ID and the status of each run."""
        orders = dict(self.app.query("SELECT name, cents FROM orders"))
        entries, total = Counter(self.app.entries()), sum(orders.values())
        wanted = Counter(f"{name} {account}" for name in orders for account in (0, 1))
        found = [f"{one} is booked {entries[one]} times" for one in entries - wanted]
        found += [f"{one} is not booked" for one in wanted - entries]
        runs, completed = Counter(runs), Counter((name, "completed") for name in orders)
        found += [f"{name} has committed, but has no run" for name, _ in completed - runs]
        found += [f"{name} has a run too many, which is {how}" for name, how in runs - completed]
        if (cents := self.app.column("SELECT cents FROM accounts ORDER BY id")) != [-total, total]:
            found.append(f"the orders have {total} cents, but the accounts have {cents}")
        return found + [
            f"{row} is left" for row in self.app.query("SELECT error FROM fusee_outbox")
        ]


def open_ledger(flavour, url):
    """Return the ledger of a process that has one event loop, so that it can pool."""
    pool = {"poolclass": sa.AsyncAdaptedQueuePool} if flavour in ASYNC else {}
    return Ledger(open_app(flavour, url, **pool))


def watch_writes(app, point):
    """Call `point` before and after each statement that writes, and after each commit."""

    def name_of(statement):
        words = statement.split()
        return " ".join(words[:3]) if words[0] in ("INSERT", "UPDATE", "DELETE") else None

    if app.flavour == "django":
        from django.db.backends.signals import connection_created

        def wrapper(execute, statement, parameters, many, context):
            if (name := name_of(statement)) is None:
                return execute(statement, parameters, many, context)
            point(f"before {name}")
            result = execute(statement, parameters, many, context)
            point(f"after {name}")
            context["connection"].run_on_commit.clear()
            context["connection"].on_commit(lambda: point(f"committed {name}"))
            return result

        def add_wrapper(connection, **_):
            connection.execute_wrappers[:] = [wrapper]

        connection_created.connect(add_wrapper, weak=False)
        return
    engine = getattr(app.engine, "sync_engine", app.engine)

    @sa.event.listens_for(engine, "before_cursor_execute")
    def before(connection, cursor, statement, *_):
        if name := name_of(statement):
            point(f"before {name}")

    @sa.event.listens_for(engine, "after_cursor_execute")
    def after(connection, cursor, statement, *_):
        if name := name_of(statement):
            connection.info["last"] = name
            point(f"after {name}")

    @sa.event.listens_for(engine, "checkin")
    def ended(connection, record):
        if name := record.info.pop("last", None):
            point(f"committed {name}")


async def settle(ledger, engine):
    """Wait until the outbox is empty and all runs have ended."""
    await until(ledger.is_outbox_empty, every_s=0.02)
    await until(lambda: not engine.runtime.core.table.open_count, every_s=0.02)


async def live(ledger, directory, number, fatal, report):
    """Finish what the last process has left. Then place orders, and die at the point `fatal`."""
    passed = None

    def point(name):
        if passed is not None:
            passed[name] += 1
            report(f"{name} #{passed[name]}\n")
            if f"{name} #{passed[name]}" == fatal:
                os.kill(os.getpid(), signal.SIGKILL)

    # The first step of a process probes its connection, which would shift the points.
    ledger.app.db._outbox.driver.is_known_to_roll_back = True
    watch_writes(ledger.app, point)
    ledger.app.query("UPDATE fusee_outbox SET due_us = 0")  # The dead relay's lease has lapsed.
    async with Engine.open(directory, workflows=[ledger.transfer]) as engine:
        await ledger.app.db.relay(engine).drain()
        await settle(ledger, engine)
        passed = Counter()
        await ledger.place(f"undone-{number}", 1000, commits=False)
        await ledger.place(f"order-{number}", number + 1, commits=True)
        await ledger.app.db.relay(engine).drain()
        await settle(ledger, engine)


def fork_and_live(flavour, url, directory, number, fatal=None):
    """Return the exit code of a process, and the points that it has passed."""
    reading, writing = os.pipe()
    if not (child := os.fork()):
        try:
            ledger = open_ledger(flavour, url)
            report = lambda line: os.write(writing, line.encode())  # noqa: E731
            asyncio.run(live(ledger, directory, number, fatal, report))
            os._exit(0)
        except BaseException:
            traceback.print_exc()
            os._exit(1)
    os.close(writing)
    with open(reading) as pipe:
        points = pipe.read().splitlines()
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), points


def sweep(flavour, url, directory, prefix=""):
    open_app(flavour, url).query("SELECT 1")  # The children need not import the libraries.
    _, points = fork_and_live(flavour, url, directory, 0)
    points = [point for point in points if point.startswith(prefix)]
    for number, point in enumerate(points, start=1):
        code, _ = fork_and_live(flavour, url, directory, number, point)
        assert code == -signal.SIGKILL, f"the process has ended with {code} instead of at {point}"
    assert fork_and_live(flavour, url, directory, len(points) + 1)[0] == 0
    print(*points, sep="\n")


async def replica(flavour, url, directory, name, group):
    ledger = open_ledger(flavour, url)
    cluster = Cluster(name, dict(member.split("=") for member in group.split(",")))
    async with (
        Engine.open(directory, workflows=[ledger.transfer], cluster=cluster) as engine,
        ledger.app.db.relay(engine, lease="2s"),
    ):
        await asyncio.to_thread(sys.stdin.read)


def main(command, *arguments):
    sweep(*arguments) if command == "sweep" else asyncio.run(replica(*arguments))


if __name__ == "__main__":
    main(*sys.argv[1:])
