"""A workload of the application's database: orders that commit or roll back, and their transfers.

The real SQLAlchemy integration runs on SQLite in memory, which outlives every simulated process.
Relays run on any machine, several at once. Clients cancel, reset, retry and delete runs, and have
old results deleted. The rules are the user's:

- An order has a run if and only if its transaction has committed.
- No idempotency key is booked twice, and no leg either, unless its run was reset.
- A run that completes has booked all of its legs, with its signals in order, and knows their rows.
"""

from __future__ import annotations

import asyncio
import functools
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

import msgspec
import sqlalchemy as sa
from sqlalchemy.orm import Session

import fusee
import fusee.engine.commands.namespace  # The engine would import these only during a seed.
import fusee.executor.database_slots
import fusee.executor.namespace
from fusee import Context, Signal
from fusee.base import errors
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.integrations.sqlalchemy import Database, metadata
from fusee.testing.world.outcome import Stuck
from fusee.testing.world.seeds import stream
from sim.checkers.facts import TEST_KEY
from sim.model.upgrade import FAMILY as UPGRADE
from sim.model.upgrade import first_level
from sim.workloads.payments import KINDS, Payments

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.api.requests import SignalRequest
    from fusee.embed.engine import Engine
    from sim.checkers.ledger import Ledger
    from sim.model.upgrade import Upgrade

FAMILIES: Final = ("cancel", "reset-run", "retry-run", "child", "continue", UPGRADE)
"""What `--without` can turn off."""
LEASE_S: Final = 0.3
RELAYS: Final = 2
TRIES_MAX: Final = 200

note = Signal[str]("note")


@dataclass(frozen=True)
class Plan:
    """What the run of an order does between its debit and its credit."""

    notes: int = 0
    has_child: bool = False
    continues: bool = False
    fails: bool = False
    """Its debit reports two failures after its commit, as if the answer had come too late."""
    is_old: bool = False
    """It was started before an upgrade, and waits for a signal before its first step."""


class RepeatableDatabase(Database):
    """Numbers its calls. A signal's random call ID would reach the log, and so the trace (D-5)."""

    _calls = 0

    def _signal_request(self, *args: Any, **kwargs: Any) -> SignalRequest:
        request = super()._signal_request(*args, **kwargs)
        self._calls += 1
        return msgspec.structs.replace(request, call_id=request.call_id and f"{self._calls:016x}")


class Bank:
    """The application: its tables, its steps and its workflows."""

    def __init__(self, keys: tuple[bytes, ...] = ()) -> None:
        self.engine = sa.create_engine("sqlite://", poolclass=sa.StaticPool)
        self.db = RepeatableDatabase(self.engine, key=keys or None)
        metadata.create_all(self.engine)
        self.query("CREATE TABLE entries (id INTEGER PRIMARY KEY, key, name, leg)")
        failures: Counter[str] = Counter()

        @self.db.step
        def book(session: Session, name: str, leg: str) -> int:
            values = {"key": fusee.current_step().key, "name": name, "leg": leg}
            insert = sa.text("INSERT INTO entries (key, name, leg) VALUES (:key, :name, :leg)")
            return session.execute(insert, values).lastrowid

        @functools.wraps(book)
        def book_and_fail(name: str, leg: str) -> int:
            row = book(name, leg)
            failures[name] += 1
            if failures[name] <= 2:
                raise TimeoutError("planned")
            return row

        @fusee.workflow(name="fee")
        async def fee(ctx: Context, name: str) -> int:
            return await ctx.step(book, name, "fee")

        @fusee.workflow(name="transfer")
        async def transfer(ctx: Context, name: str, plan: Plan, rows: list[int]) -> list[int]:
            if plan.is_old:
                await ctx.wait_for("upgraded")
            if not rows:
                rows.append(await ctx.step(book_and_fail if plan.fails else book, name, "debit"))
            if plan.continues:
                rest = replace(plan, continues=False, is_old=False)
                return ctx.continue_as_new(name, rest, rows)
            for _ in range(plan.notes):
                rows.append(await ctx.step(book, name, await ctx.wait_for(note)))  # noqa: PERF401
            if plan.has_child:
                rows.append(await ctx.child(fee, f"{name}/fee/{ctx.info.ordinal}", name))
            await ctx.sleep(ctx.random() / 10)
            return [*rows, await ctx.step(book, name, "credit")]

        self.transfer = transfer
        self.payments = Payments(self.engine, self.db)
        self.workflows = [transfer, fee, self.payments.workflow]

    def close(self) -> None:
        """Drop the database."""
        self.engine.dispose()

    def query(self, statement: str) -> list[Any]:
        """Execute a statement in a transaction of its own."""
        with self.engine.begin() as connection:
            result = connection.execute(sa.text(statement))
            return list(result) if result.returns_rows else []

    def place(self, name: str, plan: Plan, *, commits: bool = True) -> None:
        """Write the start of an order's run. A second delivery would be allowed to start it."""
        with Session(self.engine) as session:
            starting = self.db.options(request_id=name, reuse="allow")
            starting.start(session, self.transfer, name, name, plan, [])
            session.commit() if commits else session.rollback()

    def send(self, name: str, value: str, *, commits: bool = True) -> None:
        """Write a signal for an order's run."""
        with Session(self.engine) as session:
            self.db.signal(session, name, note, value, signal_id=f"{name} {value}")
            session.commit() if commits else session.rollback()

    async def relay(self, engine: Engine) -> None:
        """Deliver the outbox for a while, and check the results that are due."""
        with suppress(TimeoutError):
            async with asyncio.timeout(4 * LEASE_S):
                await self.db.relay(engine, lease=LEASE_S, keep=0).drain()


@dataclass
class Order:
    """What a client has done about an order, and has seen of it."""

    plan: Plan
    is_committed: bool = True
    is_cancelled: bool = False
    resets: int = 0
    rows: list[int] | None = None
    """The result of its run, if that has completed."""


class DatabaseWorkload:
    """The application and the clients of a seed. Every fourth seed encrypts."""

    def __init__(self, seed: int, without: frozenset[str]) -> None:
        self.first_level = first_level(seed, without)
        is_encrypted = seed % 4 == 3 and self.first_level == NEWEST_LEVEL
        self.keys = (TEST_KEY,) if is_encrypted else ()
        self.bank = Bank(self.keys)
        self._random = stream(seed, "orders")
        self._without = without
        self._orders: dict[str, Order] = {}
        self._is_upgraded = self.first_level == NEWEST_LEVEL

    def clients(
        self, gateway: Any, ledger: Ledger, upgrade: Upgrade, life_s: float
    ) -> list[DatabaseWorkload]:
        """Return the clients. `gateway` is a `World`, or the `Callers` of a group."""
        self.gateway, self._ledger, self._upgrade, self._life_s = gateway, ledger, upgrade, life_s
        return [self]

    async def work(self, calls: int) -> None:
        """Place some orders while relays run, and follow each to its end."""
        relays = [asyncio.ensure_future(self._relay()) for _ in range(RELAYS)]
        first = len(self._orders)
        names = [f"order-{n}" for n in range(first, first + max(2, calls // 6))]
        try:
            old = [] if self._is_upgraded else [self._upgrade_under(names.pop())]
            await asyncio.gather(*old, *map(self._order, names), *map(self._pay, names))
            for _ in range(TRIES_MAX):
                if not self.bank.query("SELECT 1 FROM fusee_outbox WHERE NOT is_refused"):
                    return
                await self.gateway.sleep(self._life_s / 10)
            raise Stuck("the outbox does not get empty")
        finally:
            for relay in relays:
                if not relay.cancel():
                    relay.result()

    async def _relay(self) -> None:
        while True:
            await self._call(self.bank.relay)
            await self.gateway.sleep(self._random.random() * self._life_s / 10)

    async def _call(self, make: Callable[[Engine], Awaitable[Any]], *allowed: type) -> Any:
        """Repeat a call until it has a reply. Return its result, or an error that is allowed."""
        while (answer := await self.gateway.attempt(make, lambda *_: None)) is None:
            await self.gateway.sleep(0.01)
        value, error = answer
        if error is not None and not isinstance(error, allowed):
            raise error
        return value if error is None else error

    def _draws(self, family: str, chance: float) -> bool:
        return self._random.random() < chance and family not in self._without

    def _plan(self, *, is_old: bool = False) -> Plan:
        fails = self._draws("retry-run", 0.25)
        notes = 0 if fails else self._random.randrange(4)  # A failed run refuses signals.
        has_child, continues = self._draws("child", 0.3), self._draws("continue", 0.3)
        return Plan(notes, has_child, continues, fails, is_old)

    async def _upgrade_under(self, name: str) -> None:
        """Keep a run open across the upgrade, until which the outbox waits."""
        order, transfer = Order(self._plan(is_old=True)), self.bank.transfer
        self._orders[name] = order
        await self._call(
            lambda e: e.options(request_id=name).start(transfer, name, name, order.plan, [])
        )
        await self._upgrade.carry_out(self.gateway.sleep)
        await self._call(lambda e: e.get(transfer, name).signal("upgraded", signal_id="once"))
        await self._follow(name, order)

    async def _order(self, name: str) -> None:
        order = self._orders[name] = Order(self._plan(), self._random.random() < 0.8)
        await self.gateway.sleep(self._random.random() * self._life_s)
        self.bank.place(name, order.plan, commits=order.is_committed)
        if order.is_committed:
            await self._follow(name, order)

    async def _pay(self, order: str) -> None:
        """Make a payment beside an order, and note what its workflow is told."""
        payments, kind = self.bank.payments, self._random.choice(KINDS)
        name, workflow = f"{kind}-{order}", payments.workflow
        await self.gateway.sleep(self._random.random() * self._life_s)
        if not self._is_upgraded:
            return
        await self._call(lambda e: e.options(request_id=name).start(workflow, name, name))
        if kind == "cancelled" and "cancel" not in self._without:
            await self.gateway.sleep(self._random.random() ** 8)
            await self._call(lambda e: e.get(workflow, name).cancel(), errors.WorkflowError)
        end: Any = None
        while end is None or isinstance(end, TimeoutError):
            end = await self._call(
                lambda e: e.get(workflow, name).result(timeout=self._life_s / 4),
                errors.WorkflowCancelled,
                TimeoutError,
            )
        payments.reported[name] = end is True

    async def _follow(self, name: str, order: Order) -> None:
        """Signal and disturb the run of an order, and then retry it until it has another end."""

        def run(engine: Engine) -> Any:
            return engine.get(self.bank.transfer, name)

        def wait(engine: Engine) -> Awaitable[Any]:
            return run(engine).result(timeout=self._life_s / 4)

        def reset(engine: Engine) -> Awaitable[Any]:
            order.resets += 1
            return run(engine).reset(to=1, repeat_effects=True)

        for number in range(order.plan.notes):
            await self.gateway.sleep(self._random.random() ** 3 * self._life_s / 4)
            self.bank.send(name, "rolled back", commits=False)
            self.bank.send(name, f"note {number}")
        await self.gateway.sleep(self._random.random() * self._life_s / 8)
        refusals = (errors.WorkflowError,)
        if self._draws("cancel", 0.15):
            order.is_cancelled = True
            await self._call(lambda engine: run(engine).cancel(), *refusals)
        elif self._draws("reset-run", 0.2):
            await self._call(reset, *refusals)
        for _ in range(TRIES_MAX):
            end = await self._call(wait, errors.WorkflowError, TimeoutError)
            if isinstance(end, errors.RunNotFound | TimeoutError):
                await self.gateway.sleep(self._life_s / 10)
            elif isinstance(end, errors.WorkflowFailed) and "planned" in str(end):
                await self._retry(name)
            elif isinstance(end, list) or order.is_cancelled:
                order.rows = end if isinstance(end, list) else None
                return
            else:
                raise end
        rows = self.bank.query(
            f"SELECT action, error FROM fusee_outbox WHERE workflow_id = '{name}'"
        )
        raise Stuck(f"{name} has committed, but has no run that ends; its outbox has {rows}")

    async def _retry(self, name: str) -> None:
        """Delete the runs before the failed one, have all results checked, and then retry."""
        transfer = self.bank.transfer
        newest = await self._call(lambda engine: engine.get(transfer, name).describe())
        for ordinal in range(1, newest.ordinal):
            await self._call(lambda e, n=ordinal: e.delete(name, n), errors.WorkflowError)
        for _ in range(2):
            self.bank.query("UPDATE fusee_results SET check_us = 0")
            await self._call(self.bank.relay)
        await self._call(lambda engine: engine.get(transfer, name).retry(), errors.ResetRefused)

    def check(self) -> None:
        """Check the finished seed."""
        blame, entries = self._ledger.blame, self.bank.query("SELECT * FROM entries ORDER BY id")
        self.bank.payments.check(blame)
        for key, times in Counter(entry.key for entry in entries).items():
            if times > 1:
                blame(f"the step with the key {key} has taken effect {times} times")
        started = {run.rpartition("/")[0] for run in self._ledger.facts.started}
        for name, order in self._orders.items():
            if (name in started) != order.is_committed:
                blame(f"{name} has {'no' if order.is_committed else 'rolled back, but has a'} run")
            booked = {entry.id: entry.leg for entry in entries if entry.name == name}
            for leg, times in Counter(booked.values()).items():
                if times > 1 + order.resets:
                    blame(f"the {leg} of {name} was booked {times} times")
            notes = [f"note {number}" for number in range(order.plan.notes)]
            legs = ["debit", *notes, *["fee"] * order.plan.has_child, "credit"]
            if order.rows is not None and (known := [*map(booked.get, order.rows)]) != legs:
                blame(f"{name} has completed with the legs {known}, and not {legs}")
