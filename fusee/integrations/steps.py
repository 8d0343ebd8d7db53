"""Transactional steps: a step's writes and its result commit in one transaction.

    INSERT the key ── it exists ──> return the stored result
      │
    call the function, UPDATE the row with its result, COMMIT

The insert comes first. It makes SQLite's drivers begin the transaction, and it waits for any other
transaction with the same key, so it is also the only reliable look-up of that key (DB-2).

From the beginning of a commit until its answer or the next look-up, the step is *in doubt*. So is a
step that an earlier process may have called. Nothing is reported for it meanwhile (DB-4, DB-13).
"""

import asyncio
import random
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractAsyncContextManager, suppress
from contextvars import ContextVar
from typing import Any

from fusee.base.checksum import hash128
from fusee.base.diagnostics.entry import Finding
from fusee.base.errors import (
    CodeError,
    ConfigError,
    DecodeError,
    KeyMissing,
    NonRetryable,
    PayloadError,
    StepCancelled,
)
from fusee.base.logging import logger
from fusee.base.run_rules import call_at_level
from fusee.engine.streams.writes import RESTART
from fusee.executor.attempt import Attempt, StillInDoubt
from fusee.executor.unstorable import mark_unstorable
from fusee.integrations.connection import (
    Connection,
    Driver,
    code_of,
    from_stored,
    is_from_database,
    is_transient,
    summary_of,
    to_stored,
)
from fusee.integrations.origins import Origin, without_tag
from fusee.integrations.settings import Settings, own_scope
from fusee.integrations.watchdog import Watch
from fusee.io.host.simulated import is_simulated
from fusee.loop.illegal import refuse
from fusee.loop.workflow_loop import in_workflow_code
from fusee.sdk.current import CURRENT
lazy from fusee.record.kinds import StartMeaning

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
_SELECT = f"SELECT result, check_us FROM fusee_results WHERE {_ROW}"
_UPDATE = f"UPDATE fusee_results SET result = :result WHERE {_ROW} AND result IS NULL"
_UPSERT = """
    INSERT INTO fusee_results AS own (namespace, step_key, check_us, unused_us)
    VALUES (:namespace, :key, 0, 0) ON CONFLICT (namespace, step_key)
    DO UPDATE SET result = :result WHERE own.result IS NULL RETURNING own.result IS NOT NULL"""
"""`_UPDATE` for PostgreSQL. Under `SERIALIZABLE`, the search of an `UPDATE` would lock a page of
the index, and unrelated steps would conflict."""
_RESTORE_LOCK_TIMEOUT = " RETURNING set_config('lock_timeout', :lock_timeout, true)"
_TOUCH = f"UPDATE fusee_results SET check_us = check_us + 1 WHERE {_ROW}"
_TOUCHES_MAX = 100
_DELETE = f"DELETE FROM fusee_results WHERE {_ROW}"

_INSIDE: ContextVar[TransactionalCall | None] = ContextVar("fusee_transaction", default=None)


class CalledOutsideItsStep(CodeError, RuntimeError):
    """Other code called the function of a transactional step. No further attempt would help."""


class _RollBack(Exception):
    """Leaves a transaction without committing it."""


class TransactionalCall:
    """One attempt of a transactional step. It may take several transactions."""

    def __init__(
        self, driver: Driver, function: Callable[..., Any], isolation_level: str | None = None
    ) -> None:
        self._driver = driver
        self._function = function
        self._isolation_level = isolation_level
        self._attempt = attempt = _current_attempt(function.__qualname__)
        self._row = {"namespace": attempt.namespace, "key": attempt.key}
        self._passes_equal_call = False
        """Whether another start has the usual key, with the same step and input."""
        self._is_repeat = False
        """Whether an operator or a setting has said that this start repeats that one."""
        self._origin = Origin(attempt)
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
        self._error_of_commit: BaseException | None = None
        """What to raise if the look-up shows that the commit has failed."""
        self._watch = Watch()
        self._settings: Settings | None = None
        self._stops = int(attempt.is_stop_requested)
        self._tries = 0
        self._written: bytes | None = None
        """The result column of the last transaction that has begun to commit."""
        self._after_commit: Callable[[], Iterator[Exception]] | None = None

    def settings_on(self, driver: Driver) -> Settings | None:
        """Return the settings with which the function was called, if it uses this database."""
        return self._settings if driver is self._driver and self._is_calling else None

    async def run(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Return the step's result, after executing it unless the database has one (DB-4)."""
        attempt = self._attempt
        _INSIDE.set(self)
        attempt.on_stop = self._on_stop
        try:
            value = await self._repeat(args, kwargs)
            attempt.wait_for_database("")
            self._driver.when_committed(lambda: attempt.note_commit(self._function, value))
            self._call_after_commit()
        finally:
            attempt.on_stop = None
            attempt.wait_for_database("")
            _INSIDE.set(None)  # `reset` would raise if another context closes this coroutine.
        return value

    async def _repeat(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        while True:
            try:
                if self._tries:
                    await self._pause()
                return await self._transact(args, kwargs)
            except (Exception, asyncio.CancelledError) as error:
                if not self._may_repeat(error):
                    raise
                self._is_calling = False
                self._raise_if_ended()
                reason = self._summary_of(error)
                self._show_wait(reason)
                self._tries += 1
                if self._tries % WARNING_TRIES == 0:
                    text = "step %s has tried %d transactions, and goes on: %s"
                    LOGGER.diagnose(
                        "transaction-retries",
                        text,
                        self._attempt.key,
                        self._tries,
                        reason,
                        run_key=self._attempt.task.run_key,
                    )

    async def _transact(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        attempt = self._attempt
        if not self._driver.is_known_to_roll_back:
            await self._check_rollback()
        async with self._driver.begin(
            durable=True,
            isolation_level=self._isolation_level,
            watch=self._new_watch(),
            is_step=True,
        ) as connection:
            if not await self._insert_own_key(connection):
                return await self._stored_result(connection)
            if (moved := await self._copy_moved_result(connection)) is not None:
                return attempt.spec.result.decode_stored(moved)
            if not attempt.may_act:  # The next primary may have reported the step by now (DB-19).
                raise _RollBack("this process has lost its quorum, its lease or the run")
            self._set_doubt(False)
            attempt.wait_for_database("")
            self._raise_if_stopped()
            if self._error_of_commit is not None:
                raise self._error_of_commit
            self._calls, self._is_calling = self._calls + 1, True
            self._settings = connection.settings
            args, kwargs = attempt.spec.signature.copy_call(args, kwargs)
            attempt.task.has_called = True
            if attempt.task.is_restart or attempt.items is not None:
                attempt.write_item(*RESTART)
            value = await connection.call(self._function, *args, **kwargs)
            if (finding := attempt.task.finding) is not None:  # Its next call must find it again.
                raise NonRetryable(finding.message)
            level, codec = attempt.task.started.format_level, attempt.spec.result
            try:
                payload, value = call_at_level(level, codec.roundtrip, value)
            except PayloadError as error:
                mark_unstorable(error, attempt.name).add_note("its transaction was rolled back")
                raise
            result = self._to_stored(payload)
            if not await self._store(connection, result):
                raise NonRetryable(
                    f"step {attempt.key} has rolled back its transaction by itself, so its later"
                    " writes were rolled back too; raise an exception instead, or use a savepoint"
                )
            # A stored result does not write the items again (SW-7).
            await attempt.commit_items(is_async=self._driver.is_async)
            self._begin_commit()
            self._written, self._after_commit = result, connection.after_commit
        return value

    def _begin_commit(self) -> None:
        """Be in doubt from now on, unless the workflow may have been told of a timeout (DB-13)."""
        self._set_doubt(True)
        try:
            self._raise_if_stopped()
        except BaseException:
            self._set_doubt(False)
            raise
        self._is_calling, self._is_committing = False, True

    def _set_doubt(self, is_in_doubt: bool) -> None:
        self._attempt.is_in_doubt = is_in_doubt
        if not self._attempt.is_lost:  # Otherwise a later attempt may know better.
            self._attempt.task.call.may_have_committed = is_in_doubt

    def _may_repeat(self, error: BaseException) -> bool:
        """Decide whether another transaction follows an error."""
        attempt, lost = self._attempt, self._driver.connection_errors
        is_committing, self._is_committing = self._is_committing, False
        if self._driver.is_inside_transaction() and is_transient(error, lost):
            return False  # Only the next attempt gets a new transaction from the step's caller.
        if self._is_calling:  # The function's own `OSError` is not the database's.
            if self._watch.is_interrupted and attempt.cancelled and is_from_database(error, lost):
                self._raise_if_stopped()
            return is_transient(error, lost) and self._calls < CALLS_MAX
        if is_committing:
            if not (is_transient(error, (OSError, *lost)) and self._calls < CALLS_MAX):
                self._error_of_commit = error
            return True
        if isinstance(error, asyncio.CancelledError):
            return attempt.is_in_doubt and attempt.is_stop_requested
        if not attempt.is_in_doubt and error in (self._error_of_commit, attempt.overdue):
            return False
        if self._tries >= CALLS_MAX and is_simulated():  # Nothing else runs while the step waits.
            return False
        return attempt.is_in_doubt or is_from_database(error, (_RollBack, OSError, *lost))

    def _on_stop(self) -> None:
        """End the transaction at once, so that its locks do not block the next attempt (DB-14)."""
        self._stops += 1
        if not self._attempt.is_in_doubt:
            self._watch.interrupt(is_async=self._driver.is_async)

    def _raise_if_stopped(self) -> None:
        """Raise if this attempt must not commit. It is known that no earlier call has."""
        self._attempt.raise_if_cancelled()
        if self._attempt.overdue is not None:
            raise self._attempt.overdue

    def _raise_if_ended(self) -> None:
        """Raise if no further transaction may begin. A look-up outlasts only its cancellation."""
        attempt = self._attempt
        if not attempt.is_in_doubt:
            self._raise_if_stopped()
        is_only_cancelled = attempt.task.cancel_requested and self._stops <= 1
        is_unwanted = attempt.is_lost and (attempt.is_in_doubt or not attempt.may_act)
        is_unwanted |= attempt.has_moved
        if attempt.closing or is_unwanted or (attempt.cancelled and not is_only_cancelled):
            attempt.saw_stop = True  # This error is no outcome, not even for the next primary.
            kind = StillInDoubt if attempt.is_in_doubt else StepCancelled
            raise kind(f"step {attempt.key} was asked to stop")

    async def _pause(self) -> None:
        longest_s = min(PAUSE_S_MAX, PAUSE_S_MIN * 2 ** min(self._tries, 20))
        pause_s = random.uniform(0.5, 1) * longest_s
        if self._driver.is_async:
            await asyncio.sleep(pause_s)
        elif not is_simulated():
            time.sleep(pause_s)  # noqa: ASYNC251 - this runs in the step's thread

    def _new_watch(self) -> Watch:
        self._watch = Watch(on_slow=self._on_slow)
        return self._watch

    def _on_slow(self, awaited: str) -> None:
        if not self._attempt.task.waits_for:  # An error says more.
            self._show_wait(f"it has not answered {awaited} yet")

    def _show_wait(self, reason: str) -> None:
        doubt = " to show whether it has committed" if self._attempt.is_in_doubt else ""
        self._attempt.wait_for_database(f"waits for its database{doubt}: {reason}")

    def _summary_of(self, error: BaseException) -> str:
        """Describe an error. With encryption, leave out its message, which may quote data."""
        if self._attempt.cipher is None:
            return summary_of(error)
        return " ".join(filter(None, (type(error).__name__, code_of(error))))

    def _call_after_commit(self) -> None:
        """The writes have committed, so no error of a callback may fail the step (DB-18)."""
        attempt = self._attempt
        for error in self._after_commit() if self._after_commit is not None else ():
            LOGGER.error(
                "step '%s' of run %s has committed, but an on_commit callback has failed: %s",
                attempt.name,
                attempt.task.run_key,
                self._summary_of(error),
                exc_info=error if attempt.cipher is None else None,
            )

    async def _insert(self, connection: Connection, row: dict[str, Any]) -> bool:
        """Insert the key. From then on, the application's own `lock_timeout` applies."""
        values = {**row, "check_us": self._check_us}
        if connection.settings is None:
            return (await connection.execute(_INSERT, **values)).changed == 1
        values["lock_timeout"] = connection.settings.lock_timeout
        return bool((await connection.execute(_INSERT + _RESTORE_LOCK_TIMEOUT, **values)).rows)

    async def _insert_own_key(self, connection: Connection) -> bool:
        """Insert the key. If another start has it, as after a restore, use another (DB-25)."""
        is_inserted = await self._insert(connection, self._row)
        if is_inserted or not self._origin.tag:
            return is_inserted
        rows = (await connection.execute(_SELECT, **self._row)).rows
        if not rows or self._origin.is_same(rows[0][0]) is not False:
            return False
        with suppress(DecodeError, KeyMissing):  # Another run's result must not fail this step.
            place = self._place_of(self._row["key"])
            data = from_stored(without_tag(rows[0][0]), self._attempt.cipher, place)
            self._passes_equal_call = data.startswith(self._digest)
        if self._passes_equal_call and self._origin.may_repeat(rows[0][0]):
            return False
        own = {**self._row, "key": self._origin.own_key}
        if self._passes_equal_call and self._start_meaning() == "repeat":
            # The step may have committed as new work before the settings changed.
            self._is_repeat = not (await connection.execute(_SELECT, **own)).rows
            if self._is_repeat:
                return False
        self._row = own
        return await self._insert(connection, self._row)

    def _start_meaning(self) -> StartMeaning:
        """Return what an ambiguous start counts as, or "" if nobody has decided (DB-32)."""
        origin, attempt = self._origin, self._attempt
        if origin.meaning or not origin.is_ambiguous:
            return origin.meaning or "new"
        if not attempt.is_error("start-taken-as-new"):
            return "new"
        return "" if attempt.is_error("start-taken-as-repeat") else "repeat"

    def _check_ambiguous_start(self) -> None:
        """Report that an undecided start is about to write again. Raise if that holds the run."""
        attempt, run_key = self._attempt, self._attempt.task.run_key
        text = (
            f"step '{attempt.name}' of run {run_key} had this input before a restore, for another"
            " outbox row without a request_id. If this start repeats that one, calling the step"
            " applies its writes twice"
        )
        if self._start_meaning():
            attempt.take_finding(Finding("start-taken-as-new", f"{text}; check them"))
            return
        advice = "Say which it is, with `fusee runs retry ID --start repeat` or `--start new`"
        attempt.take_finding(Finding("start-taken-as-new", f"{text}. {advice}"))
        self._set_doubt(False)
        attempt.saw_stop = True  # This error is no outcome, not even for the next primary.
        raise StepCancelled(f"step {attempt.key} waits for an operator")

    async def _copy_moved_result(self, connection: Connection) -> bytes | None:
        """Store and return the payload that this start has had under another ordinal (DB-25)."""
        equal_key = None
        for key, stored in await self._origin.find_moved(connection):
            data = from_stored(without_tag(stored), self._attempt.cipher, self._place_of(key))
            if not data.startswith(self._digest):
                continue
            if self._origin.is_same_call(key):
                self._set_doubt(True)
                await self._store(connection, self._to_stored(data[len(self._digest) :]))
                return data[len(self._digest) :]
            equal_key = key
        is_undecided = self._origin.is_ambiguous and not self._origin.meaning
        if self._passes_equal_call and is_undecided and not self._calls:
            self._check_ambiguous_start()
        if equal_key is not None and not self._calls:
            LOGGER.diagnose(
                "write-repeated-after-restore",
                "step %s is called, although the same start made an equal call as %s before a"
                " restore. Unless the workflow makes that call twice, its writes are applied twice;"
                " check them",
                self._attempt.key,
                equal_key,
                run_key=self._attempt.task.run_key,
            )
        elif self._passes_equal_call and not self._calls and not self._origin.is_ambiguous:
            LOGGER.diagnose(
                "write-repeated-after-restore",
                "step '%s' of run %s is called, although a start with another request ID or outbox"
                " row had this input before a restore. If this start repeats that one, its"
                " writes are applied twice; check them, and give repeated starts one request_id",
                self._attempt.name,
                self._attempt.task.run_key,
                run_key=self._attempt.task.run_key,
            )
        return None

    def _to_stored(self, payload: bytes) -> bytes:
        place = self._place_of(self._row["key"])
        return self._origin.tag + to_stored(self._digest + payload, self._attempt.cipher, place)

    def _place_of(self, key: str | None) -> str:
        return f"step {key} in namespace {self._attempt.namespace}"

    async def _store(self, connection: Connection, result: bytes) -> bool:
        """Write the result, and return whether the row that this transaction inserted was there."""
        if connection.settings is None:
            return bool((await connection.execute(_UPDATE, **self._row, result=result)).changed)
        async with own_scope(connection, connection.settings, is_last=True):
            rows = (await connection.execute(_UPSERT, **self._row, result=result)).rows
        return bool(rows and rows[0][0])

    async def _check_rollback(self) -> None:
        """Refuse a connection that commits each statement. Drivers have many settings for that."""
        probe = {**self._row, "namespace": "probe"}
        try:
            async with self._driver.begin(watch=self._new_watch(), is_step=True) as connection:
                await self._insert(connection, probe)
                raise _RollBack
        except _RollBack:
            pass
        async with self._driver.begin(watch=self._new_watch(), is_step=True) as connection:
            was_kept = (await connection.execute(_DELETE, **probe)).changed
        if was_kept:
            raise ConfigError(
                "a transactional step needs transactions, but these connections commit each"
                " statement; give Database an engine that is not in autocommit mode"
            )
        self._driver.is_known_to_roll_back = True

    async def _stored_result(self, connection: Connection) -> Any:
        """Return the result of an earlier call. It counts once this transaction has committed.

        A row may be visible before it is durable. The commit of a change to it then waits for the
        disk and the standbys, and so for everything before it (DB-12).
        """
        attempt, key = self._attempt, self._attempt.key
        self._set_doubt(True)
        await connection.execute(_TOUCH, **self._row)
        if not (rows := (await connection.execute(_SELECT, **self._row)).rows):
            raise _RollBack  # The row has just been deleted.
        if (stored := rows[0][0]) is None:
            self._set_doubt(False)
            raise NonRetryable(
                f"an earlier call of step {key} has committed its transaction by itself, and has"
                " stored no result. It is not called again; check what it has written"
            )
        data = from_stored(without_tag(stored), attempt.cipher, self._place_of(self._row["key"]))
        if not data.startswith(self._digest):
            self._set_doubt(False)
            raise NonRetryable(
                f"the database has a result for the key {key}, but from another step or input. This"
                " happens after a restore, if a run takes another path or its ID is started again."
                " The step was not called. Reconcile the earlier call, and then reset the run"
            )
        if self._is_repeat:
            if not self._origin.meaning:
                text = (
                    f"step {key} was not called, and returns the result of an equal call from"
                    " before a restore. If its start asks for new work, that work is missing"
                )
                attempt.take_finding(Finding("start-taken-as-repeat", text))
        elif self._may_be_of_another_run(*rows[0]):
            LOGGER.diagnose(
                "stored-result-of-other-run",
                "step %s was not called, and returns a stored result, which may be the result of"
                " another start. After a restore, check whether its work is missing. To let Fusee"
                " tell starts apart, give each a request_id",
                key,
                run_key=self._attempt.task.run_key,
            )
        elif self._written is None and self._origin.may_be_of_another_message(stored):
            LOGGER.diagnose(
                "stored-result-of-other-run",
                "step %s was not called, and returns a result that may be from before a restore."
                " If its run has got another signal or update than then, its work is missing",
                key,
                run_key=self._attempt.task.run_key,
            )
        if bytes(stored) != self._written:
            self._after_commit = None  # Another call has committed.
        return attempt.spec.result.decode_stored(data[len(self._digest) :])

    def _may_be_of_another_run(self, stored: bytes, check_us: int) -> bool:
        """The time of a row's first check shows when its run has started. A retry is a later run,
        but has got its key from the run that it repeats."""
        task = self._attempt.task
        is_inherited = not task.key.startswith(f"{task.run_key}/")
        is_own = is_inherited or 0 <= check_us - self._check_us <= _TOUCHES_MAX
        return not (is_own or self._origin.is_same(stored))


def scope_of_step(driver: Driver, connection: Connection) -> AbstractAsyncContextManager[None]:
    """Let a block reach Fusee's tables, even if the calling step has changed its role or path."""
    call = _INSIDE.get()
    return own_scope(connection, None if call is None else call.settings_on(driver))


def _current_attempt(name: str) -> Attempt:
    """Return the attempt that is calling. A key has one row, so only its own step may use it."""
    if in_workflow_code():
        refuse(f"a direct call of the transactional step {name}", f"use ctx.step({name}, ...)")
    attempt = CURRENT.get(None)
    if not isinstance(attempt, Attempt) or attempt.namespace is None or _INSIDE.get():
        raise CalledOutsideItsStep(
            f"{name} is a transactional step, so only ctx.step({name}, ...) can call it, and not"
            f" in a step process or a pool. Other code can call {name}.__wrapped__"
        )
    if attempt.task.call.read_only:
        raise NonRetryable(f"{name} is a transactional step, so it cannot be read-only")
    return attempt
