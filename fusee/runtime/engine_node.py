"""`EngineNode`: the commit log of an open engine, as the runtime drives it."""

from collections.abc import Callable, Sequence
from typing import Protocol

from fusee.engine.commit_log import CommitLog, Stopped
lazy from fusee.base.ids import OpNumber, Ticket
lazy from fusee.log.batch import Batch


class EngineNode(CommitLog, Protocol):
    """A commit log, plus the methods that the runtime needs to drive it from the event loop."""

    @property
    def stopped(self) -> Stopped | None:
        """Why the log has stopped for good; None while it runs."""
        ...

    @property
    def batches_written(self) -> int:
        """A counter that grows with each flush."""
        ...

    @property
    def bytes_flushed(self) -> int:
        """The total size of all flushes."""
        ...

    @property
    def is_instant(self) -> bool:
        """Whether a flush completes at once and costs nothing."""
        ...

    @property
    def busy(self) -> bool:
        """Whether another thread is working on a flush, and may need the GIL."""
        ...

    @property
    def can_flush(self) -> bool:
        """Whether `flush` would do something now."""
        ...

    @property
    def uncommitted(self) -> bool:
        """Whether something appended is not committed yet."""
        ...

    @property
    def needs_seal(self) -> bool:
        """Whether no later frame yet proves that the last batch was written (S-7)."""
        ...

    @property
    def inherited(self) -> tuple[int, int]:
        """The time of the last batch before this reign, and the monotonic time of its start."""
        ...

    def listen(
        self,
        on_commit: Callable[[Ticket], None],
        on_room: Callable[[], None],
        on_stop: Callable[[Stopped], None],
    ) -> None:
        """Set the callbacks for a commit, for the end of backpressure, and for a stop."""
        ...

    def read(self, from_op: OpNumber, bytes_max: int) -> Sequence[Batch]:
        """Return committed batches from `from_op` on; at least one, if that one is in memory."""
        ...

    def slow(self, is_slowed: bool) -> None:
        """Turn backpressure on new work on or off."""
        ...

    def flush(self) -> bool:
        """Write or propose what was appended; return whether anything was sent."""
        ...

    def mark(self, expired: bytes = b"") -> bool:
        """Append a mark, at which every run store deletes its expired runs (RS-9).

        `expired` is an encoded `Expired`. Without it, the mark's own time decides.

        Returns False if that is not possible now: a write is in flight, or this is a backup.
        """
        ...

    def seal_if_idle(self) -> bool:
        """Write a seal if the log is idle and `needs_seal`; return whether one was written."""
        ...

    def stop(self, reason: BaseException | None) -> None:
        """Stop the log for good: nothing more will commit."""
        ...
