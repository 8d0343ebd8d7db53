"""Apply committed batches to the run store, in paced transactions on a background thread.

One transaction runs at a time, and the next takes the batches that were fed meanwhile. The delay
between transactions merges many changes of a run into one write of its row. Batches that do not fit
in the queue are read back from the log later, so memory is bounded however slow the disk is.

The engine never blocks on a transaction. A failed transaction is logged once and retried, because
the log still has its batches. Retries stop only if the store is damaged or its disk fails.

Call all methods on the engine's thread.
"""

from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from operator import attrgetter
lazy import asyncio

import msgspec

from fusee.base.errors import AcknowledgedDataLost, EngineStopped, RunStoreDamaged
from fusee.base.ids import OpNumber
from fusee.base.limits import (
    MIB,
    STORE_BEHIND_BYTES_MAX,
    STORE_BEHIND_S_MAX,
    STORE_QUEUE_BYTES_MAX,
    STORE_TRANSACTION_BYTES,
)
from fusee.base.logging import logger
from fusee.engine.projection.fold import StoreState, no_pause
from fusee.io.host.pacer import NoPacer, Pacer
from fusee.log.batch import Batch, BatchKind
from fusee.store.failures import classify_write_error, error_for_waiters, is_flush_failure
from fusee.store.location import DatabaseLocation, FileLocation
from fusee.store.write_back import WriteBack
lazy from fusee.base.clock import Clock
lazy from fusee.io.host.environment import BackgroundJob
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.store.database import Database
lazy from fusee.store.reader import Reader

LOGGER = logger("fusee")
PACE_S = 0.25
"""The shortest delay between transactions.

At 50 ms, the store costs a busy engine with 200 runs 10 µs per step.
"""
PACE_S_MAX = 1.5
"""The longest delay. It bounds how long closed runs stay in memory, and a restart's backlog."""
ROW_PACE_S = 0.001
"""The delay per changed row: 20 to 50 times the time that writing a row takes."""
RETRY_S = 1.0
LOAD_S = 0.05
"""The retry delay while a replica's log is still reading the requested batches from disk."""
SAVEPOINT_BYTES = 32 * MIB
SAVEPOINT_S = 10.0
"""A savepoint is due after this many bytes or seconds.

Each savepoint costs a flush, but the log must keep its segments until one covers them.
"""
MARK_S = 5.0
"""How long to wait for a checkpoint mark when another replica needs a checkpoint."""
HASTE_BYTES = 16 * MIB
"""A store that is this far behind is no longer paced."""
OLD_WAL_BYTES = MIB
"""If the store opens with a larger WAL, a savepoint is due as soon as it delays no caller.

Otherwise the WAL would grow while processes keep dying within `SAVEPOINT_S`, and each of them would
rewrite all of it (RS-29).
"""
WRITE_BACK_S_MAX = 3.0
"""The longest write-back of one transaction. It is shorter than `STORE_STUCK_S`."""
CLOSE_S_MAX = 10.0

AppliedCallback = Callable[["BaseException | None"], object]


class _TransactionResult(msgspec.Struct, frozen=True):
    """The outcome of a transaction."""

    batches: Sequence[Batch]
    is_savepoint: bool
    is_mark: bool
    error: BaseException | None


class _Task(msgspec.Struct, frozen=True):
    """Work that needs the database to itself, and the callback for its outcome."""

    work: Callable[[], None]
    then: AppliedCallback


def pace_s(changed_rows: int) -> float:
    """Return how long batches accumulate after a transaction that changed these rows (RS-26)."""
    return min(max(PACE_S, changed_rows * ROW_PACE_S), PACE_S_MAX)


class StoreLag:
    """Estimates the age of the oldest unapplied batch, overestimating by at most a factor of two.

    A store can keep up and still have unapplied batches at every moment. This class therefore times
    one batch until it is applied, and then picks the newest batch to time next.
    """

    __slots__ = ("_watched_ns", "_watched_op", "level_ns")

    def __init__(self, applied_op: int, now_ns: int) -> None:
        self.level_ns = self._watched_ns = now_ns
        """The store has applied everything that was fed before this time."""
        self._watched_op = applied_op

    def begin(self, now_ns: int) -> None:
        """Note that the store is up to date and is about to be fed."""
        self.level_ns = now_ns

    def applied(self, applied_op: int, fed_op: int, now_ns: int) -> None:
        """Note that the store has applied more batches."""
        if applied_op >= self._watched_op:
            self.level_ns = max(self.level_ns, self._watched_ns)
            self._watched_op, self._watched_ns = fed_op, now_ns


class BatchApplier:
    """Queues committed batches and applies them."""

    queue_bytes_max = STORE_QUEUE_BYTES_MAX
    _mark_by_ns: int | None = None
    """The deadline for a checkpoint that another replica is waiting for."""
    _is_loading = False
    """The log is still reading the next batch from disk."""
    _is_abandoned = False
    """The store was abandoned. A late result must not be mistaken for one of its successor."""
    _task: _Task | None = None
    """It follows the next savepoint."""
    _after_task: AppliedCallback | None = None
    """The callback of the task that is running."""

    def __init__(
        self,
        database: Database,
        index: Reader,
        *,
        loop: asyncio.AbstractEventLoop,
        wake: Wake,
        clock: Clock,
        start_short_job: Callable[[Callable[[], None], str], BackgroundJob],
        read: Callable[[OpNumber, int], Sequence[Batch]],
        on_savepoint: Callable[[OpNumber, bytes], object],
        on_applied: Callable[[], object] = lambda: None,
        at_mark: Callable[[StoreState], object] = lambda state: None,
        pacer: Pacer | None = None,
        place: DatabaseLocation | None = None,
        scrub: Callable[[], None] = no_pause,
    ) -> None:
        """Create an applier for an open database.

        `read` returns committed batches starting at an op, like `CommitLog.read`. `on_savepoint`
        gets the op and hash of the last durable batch; the log may then discard batches up to it
        (RS-5).

        The other callbacks run on the transaction thread. `at_mark` is called when the store is
        flushed at a checkpoint mark. `scrub` is called after a transaction that no caller is
        waiting for (RS-22). Neither may raise.

        If the database's `place` is in files, its pages are written back early (RS-35).
        """
        self.index = index
        self.failure: BaseException | None = None
        """The error of the last transaction, or None if it succeeded."""
        self._database = database
        self._loop, self._wake = loop, wake
        self._monotonic_ns = clock.monotonic_ns
        self._start_short_job = start_short_job
        self._read = read
        self._on_savepoint, self._on_applied = on_savepoint, on_applied
        self._at_mark = at_mark
        self._pacer, self._scrub = pacer or NoPacer(), scrub
        self._write_back = WriteBack(database, place) if isinstance(place, FileLocation) else None
        self._has_old_wal = isinstance(place, FileLocation) and place.wal_bytes > OLD_WAL_BYTES
        self._queue: deque[Batch] = deque()
        self._queue_bytes = 0
        applied_op = database.state.applied_op
        self._taken_op = self._saved_op = applied_op
        self._fed_op: int = applied_op
        self.fed_bytes = self.marked_bytes = 0
        """The bytes that were fed in total, and up to the last checkpoint mark."""
        self._applied_bytes = self._saved_bytes = 0
        self._saved_ns = self._monotonic_ns()
        self._lag = StoreLag(applied_op, self._saved_ns)
        self._working: BackgroundJob | None = None
        self._done: _TransactionResult | None = None
        self._timer: asyncio.Handle | None = None
        self._timer_due_s = 0.0
        """Kept here because uvloop's handle has no `when()` for a delay below 0.5 ms."""
        self._waiting: list[tuple[int, AppliedCallback]] = []
        self._is_closed = False

    # ------------------------------------------------------------ the engine's interface

    def feed(self, batches: Sequence[Batch]) -> None:
        """Take the next committed batches, in order of op."""
        if self.index.applied_op == self._fed_op:
            self._lag.begin(self._monotonic_ns())
        for batch in batches:
            assert batch.op == self._fed_op + 1, "batches come in order"
            size_bytes = len(batch.data)
            self._fed_op = batch.op
            self.fed_bytes += size_bytes
            if batch.kind == BatchKind.CHECKPOINT_MARK:
                self.marked_bytes = self.fed_bytes
            is_next = batch.op == self._taken_op + len(self._queue) + 1
            if is_next and self._queue_bytes + size_bytes <= self.queue_bytes_max:
                self._queue.append(batch)
                self._queue_bytes += size_bytes
        self._plan()

    @property
    def fed_op(self) -> int:
        """The last batch that was fed."""
        return self._fed_op

    @property
    def is_writing(self) -> bool:
        """Whether a transaction is running. After `close`, that means it is hung."""
        return self._working is not None

    @property
    def bytes_behind(self) -> int:
        """The bytes that were fed but not applied yet."""
        return self.fed_bytes - self._applied_bytes

    @property
    def is_behind(self) -> bool:
        """Whether new work must wait for the store (RS-10)."""
        if self.bytes_behind == 0:
            return False
        behind_s = (self._monotonic_ns() - self._lag.level_ns) / 1e9
        return self.bytes_behind > STORE_BEHIND_BYTES_MAX or behind_s > STORE_BEHIND_S_MAX

    def when_applied(self, op: int, then: AppliedCallback) -> None:
        """Call `then(None)` once the store has applied `op`, or `then(error)` if it cannot.

        `op` may be a committed batch that has not been fed yet.
        """
        if self.index.applied_op >= op:
            then(None)
        elif isinstance(self.failure, RunStoreDamaged):
            then(self.failure)
        else:
            self._waiting.append((op, then))
            self._plan()

    def run_after(self, op: int, work: Callable[[], None], then: AppliedCallback) -> None:
        """Run `work` on the transaction thread, after a savepoint that includes `op`.

        An error of `work` counts as that of a transaction. `then` gets it, or None. Only one such
        call may be outstanding.
        """

        def queue(error: BaseException | None) -> None:
            if error is not None or isinstance(self.failure, RunStoreDamaged):
                then(error or self.failure)
            else:
                self._task = _Task(work, then)
                self._plan()

        self.when_applied(op, queue)

    def await_mark(self) -> bool:
        """Request a checkpoint at the next mark, or after `MARK_S` if no mark arrives.

        Return whether the request is new. The deadline exists because a group that is waiting for
        the checkpoint's recipient cannot commit a mark (C-14).
        """
        is_new = self._mark_by_ns is None
        if is_new:
            self._mark_by_ns = self._monotonic_ns() + int(MARK_S * 1e9)
            self._plan()
        return is_new

    def close(self, *, is_replaced: bool = False) -> None:
        """Apply the queued batches, make them durable, and close the database, in bounded time.

        Batches that a failing or hung disk does not accept remain in the log. With `is_replaced`,
        another store has taken over, so this call writes nothing and does not block.
        """
        self._stop_timer()
        self._is_closed = True
        if self._working is not None and not is_replaced:
            self._working.join(CLOSE_S_MAX)
            self._receive()
        if is_replaced or isinstance(self.failure, RunStoreDamaged):
            self._is_abandoned = True
            self.index.close()
            if self._working is None:  # SQLite's close would block until the writer finishes.
                self._database.close()
            self._fail_waiters(EngineStopped())
        elif self._working is None:
            self._work(self._take(STORE_QUEUE_BYTES_MAX), is_savepoint=True).join(CLOSE_S_MAX)
            self._receive()

    # ------------------------------------------------------------ transactions

    def _plan(self) -> None:
        """Schedule the next transaction."""
        if self._working is not None or self._is_closed:
            return
        if isinstance(self.failure, RunStoreDamaged):
            return
        if self.failure is not None:
            delay_s = RETRY_S
        elif self._task is not None:
            delay_s = 0.0
        elif self._is_loading:
            delay_s = LOAD_S
        elif self._fed_op > self._taken_op:
            is_enough = self.bytes_behind >= STORE_TRANSACTION_BYTES
            is_urgent = self._waiting or is_enough or self.is_behind
            delay_s = 0.0 if is_urgent else pace_s(self._database.changed_rows)
        elif self._mark_by_ns is not None:
            delay_s = max(0.0, (self._mark_by_ns - self._monotonic_ns()) / 1e9)
        elif self._taken_op > self._saved_op:
            delay_s = SAVEPOINT_S
        else:
            return
        due_s = self._loop.time() + delay_s
        if self._timer is not None:
            if self._timer_due_s <= due_s:
                return
            self._timer.cancel()
        self._timer_due_s = due_s
        self._timer = self._loop.call_at(due_s, self._begin)

    def _stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _begin(self) -> None:
        self._timer = None
        batches = self._take(STORE_TRANSACTION_BYTES)
        is_savepoint = (
            self._monotonic_ns() - self._saved_ns >= SAVEPOINT_S * 1e9
            or self.fed_bytes - self._saved_bytes >= SAVEPOINT_BYTES
            or (self._has_old_wal and not self._waiting)
        )
        if (task := self._task) is not None:
            self._task, self._after_task = None, task.then
            self._work(batches, is_savepoint=True, task=task.work)
        elif batches or self._is_mark_due or (is_savepoint and self._taken_op > self._saved_op):
            self._work(batches, is_savepoint=is_savepoint)
        else:
            self._plan()

    @property
    def _is_mark_due(self) -> bool:
        return self._mark_by_ns is not None and self._monotonic_ns() >= self._mark_by_ns

    def _take(self, bytes_max: int) -> list[Batch]:
        """Dequeue the next transaction's batches, stopping after a checkpoint mark."""
        if not self._queue and self._fed_op > self._taken_op:
            self._read_more(bytes_max)
        batches: list[Batch] = []
        size_bytes = 0
        while self._queue and (not batches or size_bytes + len(self._queue[0].data) <= bytes_max):
            batch = self._queue.popleft()
            batches.append(batch)
            size_bytes += len(batch.data)
            if batch.kind == BatchKind.CHECKPOINT_MARK:
                break
        self._taken_op += len(batches)
        assert self._taken_op <= self._fed_op, "the store is never ahead of the run table (RS-1)"
        self._queue_bytes -= size_bytes
        return batches

    def _read_more(self, bytes_max: int) -> None:
        """Refill the queue from the log. If the batches are not available, a later call retries."""
        try:
            found = self._read(OpNumber(self._taken_op + 1), bytes_max)
        except (OSError, AcknowledgedDataLost) as error:
            self._failed(_TransactionResult((), False, False, error))
        else:
            self._is_loading = not found
            self._put_back([batch for batch in found if batch.op <= self._fed_op])

    def _put_back(self, batches: Sequence[Batch]) -> None:
        self._queue.extendleft(reversed(batches))
        self._queue_bytes += _size_bytes(batches)

    def _work(
        self,
        batches: Sequence[Batch],
        *,
        is_savepoint: bool,
        task: Callable[[], None] | None = None,
    ) -> BackgroundJob:
        is_last = self._is_closed
        # A store that is falling behind stops yielding the GIL.
        is_urgent = is_last or self.bytes_behind > HASTE_BYTES
        self._database.pause = (
            no_pause if is_urgent else partial(self._pacer.pause, self._is_hurried)
        )
        has_mark = bool(batches) and batches[-1].kind == BatchKind.CHECKPOINT_MARK
        is_mark = has_mark or self._is_mark_due
        is_savepoint = is_savepoint or is_mark
        scrub = no_pause if is_urgent or self._waiting else self._scrub

        def work() -> None:
            error: BaseException | None = None
            try:
                self._apply(batches, is_savepoint=is_savepoint, is_urgent=is_urgent)
                if not self._is_abandoned:
                    if is_mark:
                        self._at_mark(self._database.state)
                    (task or scrub)()
            except BaseException as raised:
                self.index.has_flush_failed |= is_flush_failure(raised)
                error = classify_write_error(raised)
                # An unwritable store counts as damaged, so that it is replaced (C-17). Mark it
                # before the close, which must not copy its WAL (RS-29).
                self.index.note(error)
            if is_last:
                self.index.close()
                self._database.close()
            self._done = _TransactionResult(batches, is_savepoint, is_mark, error)
            self._wake(self._receive)

        self._working = working = self._start_short_job(work, "fusee-store")
        return working

    def _is_hurried(self) -> bool:
        """Whether a caller waits for the running transaction, or the next one is half full."""
        is_awaited = bool(self._waiting) or self._is_closed
        return is_awaited or self._queue_bytes >= STORE_TRANSACTION_BYTES // 2

    def _apply(self, batches: Sequence[Batch], *, is_savepoint: bool, is_urgent: bool) -> None:
        """Apply batches, on the transaction's thread."""
        if batches:  # An earlier attempt may have applied some before its savepoint failed.
            batches = batches[max(0, self._database.state.applied_op + 1 - batches[0].op) :]
        if self._write_back is None or is_urgent:
            self._database.apply(batches, is_savepoint=is_savepoint)
            return
        deadline_ns = self._monotonic_ns() + WRITE_BACK_S_MAX * 1e9

        def pace(flush: Callable[[], None]) -> bool:
            left_s = (deadline_ns - self._monotonic_ns()) / 1e9
            if self._is_closed or left_s < 0 or self.bytes_behind > HASTE_BYTES:
                return False
            if self._waiting and not is_savepoint:
                return False  # A later transaction goes on from here.
            if self._is_hurried() or left_s < WRITE_BACK_S_MAX / 2:
                flush()
            else:
                self._pacer.flush(flush)
            return True

        self._write_back.apply(batches, pace, is_savepoint=is_savepoint)

    def _receive(self) -> None:
        """Handle the outcome of a transaction, on the engine's thread."""
        done, self._done = self._done, None
        if done is None:
            return  # `close` has already handled it.
        self._working = None
        if self._is_abandoned:
            self._database.close()
        elif done.error is None:
            self._applied(done)
        else:
            self._failed(done)
        if self._after_task is not None:
            then, self._after_task = self._after_task, None
            then(done.error)
        self._plan()

    def _applied(self, done: _TransactionResult) -> None:
        if self.failure is not None:
            LOGGER.info("the run store is writable again")
            self.failure = None
        state = self.index.state = self._database.state
        self._applied_bytes += _size_bytes(done.batches)
        self._lag.applied(state.applied_op, self._fed_op, self._monotonic_ns())
        if done.is_mark:
            self._mark_by_ns = None
        if done.is_savepoint:
            self._has_old_wal = False
            self._saved_op, self._saved_ns = state.applied_op, self._monotonic_ns()
            self._saved_bytes = self._applied_bytes
            self._on_savepoint(OpNumber(state.applied_op), state.applied_hash)
        if self._is_closed:
            self._fail_waiters(EngineStopped())
            return  # The database is closed.
        waiting, self._waiting = self._waiting, []
        for op, then in waiting:
            self.when_applied(op, then)
        self._on_applied()

    def _failed(self, done: _TransactionResult) -> None:
        self._taken_op -= len(done.batches)
        self._put_back(done.batches)
        error = done.error
        assert error is not None
        if type(self.failure) is not type(error):
            LOGGER.error(
                "cannot write to the run store, so it is falling behind; the log keeps the missing"
                " batches: %s",
                error,
                exc_info=error,
            )
        before, self.failure = self.failure, error
        if before is not None or isinstance(error, RunStoreDamaged):
            self._fail_waiters(error_for_waiters(error))
        if self._task is not None and isinstance(error, RunStoreDamaged):
            task, self._task = self._task, None
            task.then(error)

    def _fail_waiters(self, error: BaseException) -> None:
        waiting, self._waiting = self._waiting, []
        for _, then in waiting:
            then(error)


def _size_bytes(batches: Sequence[Batch]) -> int:
    return sum(map(len, map(attrgetter("data"), batches)))
