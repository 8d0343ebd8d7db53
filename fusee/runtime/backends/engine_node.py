"""What an engine needs of the node below it, alone or in a group."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from fusee.engine.commit_log import CommitLog

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from fusee.base.ids import OpNumber, Ticket
    from fusee.engine.commit_log import Stopped
    from fusee.log.batch import Batch


class EngineNode(CommitLog, Protocol):
    """A commit log with its owner's duties. Lives on the application's loop."""

    @property
    def stopped(self) -> Stopped | None:
        """Why nothing will ever commit here again; None while it may."""
        ...

    @property
    def batches_written(self) -> int:
        """Grows with each flush."""
        ...

    @property
    def bytes_flushed(self) -> int:
        """How many bytes all flushes have carried."""
        ...

    @property
    def is_instant(self) -> bool:
        """Whether a flush completes at once and costs nothing."""
        ...

    @property
    def busy(self) -> bool:
        """Whether something is on its way that wants the GIL."""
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
        """Whether the last batch, written or in flight, has no witness yet (S-7)."""
        ...

    def listen(
        self,
        on_commit: Callable[[Ticket], None],
        on_room: Callable[[], None],
        on_stop: Callable[[Stopped], None],
    ) -> None:
        """Say who hears of commits, of room for more, and of the end."""
        ...

    def read(self, from_op: OpNumber, bytes_max: int) -> Sequence[Batch]:
        """Return committed batches from an op on, at least one if there is one in memory."""
        ...

    def slow(self, is_slowed: bool) -> None:
        """Let new work wait, or no more."""
        ...

    def flush(self) -> bool:
        """Send on what was appended; return whether there was anything to send and room for it."""
        ...

    def mark(self) -> bool:
        """Have the log marked, by which the run store deletes old runs (RS-9).

        False where that cannot be now: a write is in flight, or another replica leads.
        """
        ...

    def seal_if_idle(self) -> bool:
        """Write a seal when the last batch has no witness yet; return whether it did."""
        ...

    def stop(self, reason: BaseException | None) -> None:
        """Nothing will ever commit here again."""
        ...
