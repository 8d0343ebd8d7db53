"""Transactional steps: a step's writes and its result commit in one transaction.

    INSERT the key ── it exists ──> return the stored result
      │
    call the function, UPDATE the row with its result, COMMIT

The insert comes first. It makes SQLite's drivers begin the transaction, and it waits for any other
transaction with the same key, so it is also the only reliable look-up of that key (DB-2).
"""

from __future__ import annotations

import asyncio
import random
import time
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

from fusee.base.checksum import hash128
from fusee.base.errors import CodeError, ConfigError, NonRetryable, StepCancelled
from fusee.base.format_levels import call_at_level
from fusee.base.logging import logger
from fusee.engine.streams.writes import RESTART
from fusee.executor.attempt import Attempt
from fusee.integrations.connection import from_stored, is_transient, summary_of, to_stored
from fusee.loop.illegal import refuse
from fusee.loop.workflow_loop import in_workflow_code
from fusee.sdk.current import CURRENT

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.integrations.connection import Connection, Driver

LOGGER = logger("fusee.database")
CALLS_MAX = 30
"""How often one attempt calls its function, if conflicts or lost connections undo its work."""
PAUSE_S_MIN, PAUSE_S_MAX = 0.005, 1.0
WARNING_TRIES = 10
"""A step that keeps failing logs one warning for so many transactions."""
CHECK_S = 86_400
"""How long a result stays unchecked if its run is kept for ever, or was found to be in use."""

_ROW = "namespace = :namespace AND step_key = :key"
_INSERT = """
    INSERT INTO fusee_results (namespace, step_key, check_us, unused_us)
    VALUES (:namespace, :key, :check_us, 0) ON CONFLICT DO NOTHING"""
_SELECT = f"SELECT result FROM fusee_results WHERE {_ROW}"
_UPDATE = f"UPDATE fusee_results SET result = :result WHERE {_ROW} AND result IS NULL"
_DELETE = f"DELETE FROM fusee_results WHERE {_ROW}"

_IS_INSIDE: ContextVar[bool] = ContextVar("fusee_in_transactional_step", default=False)


class CalledOutsideItsStep(CodeError, RuntimeError):
    """Other code called the function of a transactional step. No further attempt would help."""


class _RollBack(Exception):
    """Leaves a transaction without committing it."""


class TransactionalCall:
    """One attempt of a transactional step. It may take several transactions."""

    def __init__(self, driver: Driver, function: Callable[..., Any]) -> None:
        self._driver = driver
        self._function = function
        self._attempt = attempt = _current_attempt(function.__qualname__)
        self._row = {"namespace": attempt.namespace, "key": attempt.key}
        self._place = f"step {attempt.key} in namespace {attempt.namespace}"
        started = attempt.task.started
        self._check_us = started.at_us + (started.retention_s or CHECK_S) * 1_000_000
        call: Any = attempt.task.call
        given = call.input  # It is None for the start function of a completion.
        if given is None:
            given = attempt.spec.signature.encode_call(call.args, call.kwargs)
        self._digest = hash128(attempt.task.name.encode(), b"\0", given)
        self._calls = 0
        self._is_calling = False
        """The function has been called in this transaction, and the commit has not begun."""
        self._is_committing = False
        self._is_in_doubt = False
        """A commit has begun, and no look-up has shown yet that it has failed."""
        self._error_of_commit: BaseException | None = None
        """What to raise if the look-up shows that."""

    async def run(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Return the step's result, after executing it unless the database has one (DB-4)."""
        tries = 0
        _IS_INSIDE.set(True)
        try:
            while True:
                try:
                    return await self._transact(args, kwargs)
                except (Exception, asyncio.CancelledError) as error:
                    if not self._may_repeat(error):
                        raise
                    if (tries := tries + 1) % WARNING_TRIES == 0:
                        text = "step %s has tried %d transactions, and goes on: %s"
                        LOGGER.warning(text, self._attempt.key, tries, summary_of(error))
                await self._pause(tries)
        finally:
            _IS_INSIDE.set(False)  # `reset` would raise if another context closes this coroutine.

    async def _transact(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        attempt, self._is_calling = self._attempt, False
        if not self._driver.is_known_to_roll_back:
            await self._check_rollback()
        async with self._driver.begin() as connection:
            if not (await self._insert(connection, self._row)):
                if rows := (await connection.execute(_SELECT, **self._row)).rows:
                    return self._stored_result(rows[0][0])
                raise _RollBack  # The row has just been deleted.
            self._is_in_doubt = False
            if self._error_of_commit is not None:
                raise self._error_of_commit
            self._calls, self._is_calling = self._calls + 1, True
            args, kwargs = attempt.spec.signature.copy_call(args, kwargs)
            if attempt.task.is_restart or attempt.items is not None:
                attempt.write_item(*RESTART)
            value = await connection.call(self._function, *args, **kwargs)
            level, codec = attempt.task.started.format_level, attempt.spec.result
            payload, value = call_at_level(level, codec.roundtrip, value)
            result = to_stored(self._digest + payload, attempt.cipher, self._place)
            if not (await connection.execute(_UPDATE, **self._row, result=result)).changed:
                raise NonRetryable(
                    f"step {attempt.key} has rolled back its transaction by itself, so its later"
                    " writes were rolled back too; raise an exception instead, or use a savepoint"
                )
            if attempt.items is not None:  # A stored result does not write them again (SW-7).
                await attempt.items.commit(is_async=self._driver.is_async)
            attempt.raise_if_cancelled()  # Its workflow may already have been told of a timeout.
            self._is_calling, self._is_committing, self._is_in_doubt = False, True, True
        return value

    def _may_repeat(self, error: BaseException) -> bool:
        """Decide whether another transaction follows an error."""
        is_committing, self._is_committing = self._is_committing, False
        lost = self._driver.connection_errors
        if self._is_calling:  # The function's own `OSError` is not the database's.
            return is_transient(error, lost) and self._calls < CALLS_MAX
        if error is self._error_of_commit:
            return False
        may_repeat = is_transient(error, (_RollBack, OSError, *lost))
        if is_committing and not (may_repeat and self._calls < CALLS_MAX):
            self._error_of_commit = error
        return may_repeat or is_committing

    async def _pause(self, tries: int) -> None:
        """Wait before the next transaction. Only a look-up goes on after a cancellation."""
        attempt = self._attempt
        if attempt.closing or (attempt.is_lost if self._is_in_doubt else attempt.cancelled):
            raise StepCancelled(f"step {attempt.key} was asked to stop")
        pause_s = random.uniform(0.5, 1) * min(PAUSE_S_MAX, PAUSE_S_MIN * 2 ** min(tries, 20))
        if self._driver.is_async:
            await asyncio.sleep(pause_s)
        else:
            time.sleep(pause_s)  # noqa: ASYNC251 - this runs in the step's thread

    async def _insert(self, connection: Connection, row: dict[str, Any]) -> bool:
        return (await connection.execute(_INSERT, **row, check_us=self._check_us)).changed == 1

    async def _check_rollback(self) -> None:
        """Refuse a connection that commits each statement. Drivers have many settings for that."""
        probe = {**self._row, "namespace": "probe"}
        try:
            async with self._driver.begin() as connection:
                await self._insert(connection, probe)
                raise _RollBack
        except _RollBack:
            pass
        async with self._driver.begin() as connection:
            was_kept = (await connection.execute(_DELETE, **probe)).changed
        if was_kept:
            raise ConfigError(
                "a transactional step needs transactions, but these connections commit each"
                " statement; give Database an engine that is not in autocommit mode"
            )
        self._driver.is_known_to_roll_back = True

    def _stored_result(self, stored: bytes | None) -> Any:
        key = self._attempt.key
        if stored is None:
            raise NonRetryable(
                f"an earlier call of step {key} has committed its transaction by itself, and has"
                " stored no result. It is not called again; check what it has written"
            )
        data = from_stored(stored, self._attempt.cipher, self._place)
        if not data.startswith(self._digest):
            raise NonRetryable(
                f"the database has a result for the key {key}, but from another step or input. This"
                " happens after a restore, if a run takes another path or its ID is started again."
                " The step was not called. Reconcile the earlier call, and then reset the run"
            )
        return self._attempt.spec.result.decode_stored(data[len(self._digest) :])


def _current_attempt(name: str) -> Attempt:
    """Return the attempt that is calling. A key has one row, so only its own step may use it."""
    if in_workflow_code():
        refuse(f"a direct call of the transactional step {name}", f"use ctx.step({name}, ...)")
    attempt = CURRENT.get(None)
    if not isinstance(attempt, Attempt) or attempt.namespace is None or _IS_INSIDE.get():
        raise CalledOutsideItsStep(
            f"{name} is a transactional step, so only ctx.step({name}, ...) can call it, and not"
            f" in a step process or a pool. Other code can call {name}.__wrapped__"
        )
    if attempt.task.call.read_only:
        raise NonRetryable(f"{name} is a transactional step, so it cannot be read-only")
    return attempt
