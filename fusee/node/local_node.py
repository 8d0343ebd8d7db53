"""The commit log of a standalone engine: turns appended records into batches on one disk.

    append -> Tickets ─┐ flush (end of a loop iteration)
                       └─> on_groups -> Batch -> storage ─> on_written -> commit -> ticket

Call every method on the application's loop. A flush takes everything appended since the previous
one, and one write is in flight at a time.
"""

from collections.abc import Callable

from fusee.base.clock import FOREVER_NS, Clock
from fusee.base.ids import OpNumber, Reign
from fusee.base.limits import WINDOW_BATCHES_MAX, WINDOW_BYTES_MAX
from fusee.engine.commit_log import Pressure, Stopped
from fusee.log.batch import Batch, BatchKind, mark_sections
from fusee.node.batch_cache import CommittedBatchCache
from fusee.node.commit_log_base import CommitLogBase
from fusee.vr.local import LocalState, on_groups, on_written
lazy from fusee.node.storage import Storage

_NO_PRESSURE = Pressure.NONE


class LocalNode(CommitLogBase):
    """Implements `fusee.engine.commit_log.CommitLog` with a quorum of one disk."""

    may_act_until_ns = FOREVER_NS

    def __init__(self, state: LocalState, storage: Storage, clock: Clock) -> None:
        super().__init__(clock, state.head_ts_us)
        self.state = state
        self.storage = storage
        self.is_instant = storage.is_instant
        self.busy = False
        """Whether a write is in flight; the next one takes everything appended since."""
        self._durable_op = self._writing_op = state.durable_op
        self._writing: Batch | None = None
        self._decided = CommittedBatchCache()
        """The newest committed batches, for `read`."""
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

    # ------------------------------------------------------------ called by the runtime

    @property
    def can_flush(self) -> bool:
        """Whether `flush` would write now."""
        return bool(self.tickets.waiting) and not self.busy

    def flush(self) -> bool:
        """Write the waiting records as one batch, unless busy. Return whether a write started."""
        tickets = self.tickets
        if tickets.bytes_waiting > WINDOW_BYTES_MAX:
            self.weigh()
        if self.busy or not tickets.waiting or len(tickets.in_batches) >= WINDOW_BATCHES_MAX:
            return False
        op = OpNumber(self.state.head_op + 1)
        self._write(on_groups(self.state, op, tickets.take(op), self.recent_us), self._written)
        return True

    def mark(self, expired: bytes = b"") -> bool:
        """Write a mark, at which the run store deletes expired runs (RS-9).

        Return False, and write nothing, while another write is in flight.
        """
        if self.busy:
            return False
        op = OpNumber(self.state.head_op + 1)
        sections = mark_sections(expired)
        batch = on_groups(self.state, op, sections, self.now_us(), BatchKind.CHECKPOINT_MARK)
        self._write(batch, self._marked)
        return True

    def _marked(self, error: BaseException | None) -> None:
        self._written(error)
        self._on_room()  # A mark has no ticket, so no commit callback wakes the engine.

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
        # Under backpressure, wake the blocked callers even if nothing is waiting to be written.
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
        """Write a seal if the last batch has no witness yet (S-7). Return whether it did.

        The result is also False if the log has no room for the seal yet. See `needs_seal`.
        """
        if self.busy or not self.needs_seal:
            return False
        durable_op = self._durable_op
        self.busy = True  # Set this first, because the seal may complete within `submit_seal`.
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
        """Stop the log permanently."""
        if self.stopped is None:
            self.stopped = Stopped(reason)
            self.busy = True  # It stays set, so that nothing is written after a failure.
            self._on_stop(self.stopped)
