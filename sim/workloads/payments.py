"""A part of the database workload: payments whose steps time out, are cancelled or meet errors.

The rule is the user's: a step is reported as done exactly if its writes are durably committed.
"""

from __future__ import annotations

import asyncio
import functools
import sqlite3
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import sqlalchemy as sa

import fusee
from fusee import Context
from fusee.sdk.current import CURRENT

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.integrations.sqlalchemy import Database

KINDS = ("hurried", "refused", "unflushed", "cancelled")
"""What happens to a payment: its timeout is about as long as its step; the database refuses its
look-ups at first; an earlier call commits without a flush; or a client cancels its run,
often between a commit and the attempt that would report it."""
REFUSALS = 2
SQLITE_FULL = 2
"""The lowest level of `PRAGMA synchronous` at which a commit is flushed."""


class Payments:
    """The step and the workflow of a payment, and a model of what the database has flushed."""

    def __init__(self, engine: sa.Engine, db: Database) -> None:
        self.reported: dict[str, bool] = {}
        """Whether each payment's workflow was told that its step is done."""
        self._engine = engine
        self._unflushed: set[str] = set()
        self._too_early: list[str] = []
        self._is_flushing = True
        self._changes = 0
        self._look_ups: Counter[str] = Counter()
        with engine.begin() as connection:
            connection.exec_driver_sql("PRAGMA synchronous = OFF")
            connection.exec_driver_sql("CREATE TABLE payments (name)")
        sa.event.listen(engine, "before_cursor_execute", self._refuse_look_up)
        sa.event.listen(engine, "begin", self._note_begin)
        sa.event.listen(engine, "commit", self._note_commit)

        @db.step(name="debit")
        def debit(session: Any, name: str) -> None:
            session.execute(sa.text("INSERT INTO payments VALUES (:name)"), {"name": name})
            self._unflushed.add(name)

        @functools.wraps(debit)
        def checked_debit(name: str) -> None:
            if name.startswith("unflushed"):
                self._is_flushing = False
                try:
                    debit(name)
                finally:
                    self._is_flushing = True
            debit(name)
            if name in self._unflushed:
                self._too_early.append(name)
            if name.startswith("cancelled") and fusee.current_step().attempt == 1:
                raise ConnectionError("as if the answer of the commit were lost")

        @fusee.workflow(name="payment")
        async def payment(ctx: Context, name: str) -> bool:
            timeout = 0.0001 + ctx.random() / 2000 if name.startswith("hurried") else None
            retry = fusee.Retry(2, initial=0.5, on=ConnectionError)
            step = ctx.options(timeout=timeout, retry=retry).step(checked_debit, name)
            with suppress(fusee.StepTimeout, fusee.StepCancelled, sqlite3.Error):
                with suppress(ConnectionError):
                    try:
                        await step
                    except asyncio.CancelledError:
                        await step.outcome()
                return True
            return False

        self.workflow = payment

    def _refuse_look_up(self, _connection: Any, _cursor: Any, statement: str, *_: Any) -> None:
        step = CURRENT.get(None)
        if (
            step is not None
            and step.key.startswith("refused")
            and "INTO fusee_results" in statement
        ):
            self._look_ups[step.key] += 1
            if self._look_ups[step.key] % (REFUSALS + 4) in range(1, REFUSALS + 1):
                error = sqlite3.OperationalError("disk I/O error")
                error.sqlite_errorname = "SQLITE_IOERR"
                raise error

    def _note_begin(self, connection: Any) -> None:
        self._changes = connection.connection.total_changes

    def _note_commit(self, connection: Any) -> None:
        raw = connection.connection.driver_connection
        if self._unflushed and self._is_flushing and raw.total_changes > self._changes:
            ((level,),) = raw.execute("PRAGMA synchronous")
            if level >= SQLITE_FULL:
                self._unflushed.clear()

    def check(self, blame: Callable[[str], None]) -> None:
        """Compare what the workflows were told with the database."""
        with self._engine.begin() as connection:
            made = Counter(connection.scalars(sa.text("SELECT name FROM payments")))
        for name in self._too_early:
            blame(f"the step of {name} has returned before its writes were flushed")
        for name, is_done in self.reported.items():
            if made[name] != is_done:
                told = "done" if is_done else "not done"
                blame(f"{name} was reported as {told}, and has committed {made[name]} times")
            elif name.startswith("refused") and not is_done:
                blame(f"an error of its look-up has failed the step of {name}")
