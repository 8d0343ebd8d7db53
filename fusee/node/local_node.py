"""The node of a group of one: binds a replica to its log, and gives the engine its tickets.

    append -> Tickets ─┐ flush (end of a loop iteration)
                       └─> on_groups -> Batch -> storage ─> on_written -> commit -> ticket

The owner is the application's own loop: every method is called there. A flush takes
everything appended since the last one; one write is in flight at a time.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.clock import FOREVER_NS
from fusee.base.ids import OpNumber, Reign
from fusee.base.limits import WINDOW_BATCHES_MAX, WINDOW_BYTES_MAX
from fusee.engine.commit_log import Pressure, Stopped
from fusee.log.batch import BatchKind
from fusee.node.batch_cache import CommittedBatchCache
from fusee.node.commit_log_base import CommitLogBase
from fusee.vr.normal import on_groups, on_written

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.base.clock import Clock
    from fusee.log.batch import Batch
    from fusee.node.storage import Storage
    from fusee.vr.state import ReplicaState

_NO_PRESSURE = Pressure.NONE


class LocalNode(CommitLogBase):
    """Implements `engine.commitlog.CommitLog` over one replica."""

    may_act_until_ns = FOREVER_NS

    def __init__(self, state: ReplicaState, storage: Storage, clock: Clock) -> None:
        super().__init__(clock, state.head_ts_us)
        self.state = state
        self.storage = storage
        self.is_instant = storage.is_instant
        self.busy = False
        """Whether a write is in flight; the next one takes everything appended since."""
        self._durable_op = self._writing_op = state.durable_op
        self._writing: Batch | None = None
        self._decided = CommittedBatchCache()
        """The newest ones, for who follows the commits."""
        self._witnessed_op = state.commit_op
        self.committed_op = state.commit_op
        """The last batch that is committed."""

    # ------------------------------------------------------------ CommitLog

    @property
    def reign(self) -> Reign:
        """The reign of the view this replica leads."""
        return Reign(self.state.view)

    def read(self, from_op: OpNumber, bytes_max: int) -> list[Batch]:
        """Return committed batches, pulled by readers at their own pace."""
        committed_op = self.state.commit_op
        found = self._decided.read(from_op, committed_op, bytes_max)
        if found or from_op > committed_op:
            return found
        return [b for b in self.storage.read(from_op, bytes_max) if b.op <= committed_op]

    # ------------------------------------------------------------ the owner's duties

    @property
    def can_flush(self) -> bool:
        """Whether `flush` would write now."""
        return bool(self.tickets.waiting) and not self.busy

    def flush(self) -> bool:
        """Write what waits as one batch, if nothing is in flight; return whether it did."""
        tickets = self.tickets
        if tickets.bytes_waiting > WINDOW_BYTES_MAX:
            self.weigh()
        if self.busy or not tickets.waiting or len(tickets.in_batches) >= WINDOW_BATCHES_MAX:
            return False
        op = OpNumber(self.state.head_op + 1)
        self._write(on_groups(self.state, op, tickets.take(op), self.recent_us), self._written)
        return True

    def mark(self) -> bool:
        """Write a mark, by which the run store deletes old runs (RS-9); say whether it did.

        Not while a write is in flight.
        """
        if self.busy:
            return False
        op = OpNumber(self.state.head_op + 1)
        batch = on_groups(self.state, op, (), self.now_us(), BatchKind.CHECKPOINT_MARK)
        self._write(batch, self._marked)
        return True

    def _marked(self, error: BaseException | None) -> None:
        self._written(error)
        self._on_room()  # Nobody else would look at it.

    def _write(self, batch: Batch, on_done: Callable[[BaseException | None], None]) -> None:
        self.batches_written += 1
        self.bytes_flushed += len(batch.data)
        self.busy = True
        self._writing_op, self._writing = batch.op, batch
        self.storage.submit(batch, self._durable_op, on_done)

    def _written(self, error: BaseException | None) -> None:
        if error is not None:
            self.stop(error)
            return
        self.busy = False
        op = self._durable_op = self._writing_op
        batch, self._writing = self._writing, None
        assert batch is not None
        self._decided.add(batch)
        # What waits for the pressure to fall is woken too, though nothing waits to be written.
        was_pressed = self.pressure is not _NO_PRESSURE
        if on_written(self.state, op):
            self.committed_op = self.state.commit_op
            ticket = self.tickets.commit(self.committed_op)
            if was_pressed:
                self.weigh()
            self._on_commit(ticket)
        if self.tickets.waiting or was_pressed:
            self._on_room()

    @property
    def needs_seal(self) -> bool:
        """Whether the last batch, written or in flight, has no witness yet (S-7)."""
        return self._witnessed_op < self._writing_op

    def seal_if_idle(self) -> bool:
        """Write a seal when the last batch has no witness yet (S-7); return whether it did.

        False also where one is due that has no place yet; see `needs_seal`.
        """
        if self.busy or not self.needs_seal:
            return False
        durable_op = self._durable_op
        self.busy = True  # Before the seal, which may be written when `submit_seal` returns.
        if not self.storage.submit_seal(durable_op, self._sealed):
            self.busy = False
            return False
        self._witnessed_op = durable_op
        return True

    def _sealed(self, error: BaseException | None) -> None:
        if error is not None:
            self.stop(error)
            return
        self.busy = False
        if self.tickets.waiting:
            self._on_room()

    def stop(self, reason: BaseException | None) -> None:
        """Nothing will ever commit here again."""
        if self.stopped is None:
            self.stopped = Stopped(reason)
            self.busy = True  # For ever: nothing is written after a failure.
            self._on_stop(self.stopped)
