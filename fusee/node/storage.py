"""The interfaces through which a node writes its log: standalone and in a group."""

from collections.abc import Callable, Sequence
from typing import Protocol

lazy from fusee.log.batch import Batch
lazy from fusee.log.superblock import BatchId
lazy from fusee.vr.ready import Duty, ReadLog


class Storage(Protocol):
    """The log of a standalone engine. `on_done` receives an error, or None once durable."""

    @property
    def is_instant(self) -> bool:
        """Whether writes complete at once and cost nothing."""
        ...

    def submit(
        self, batch: Batch, durable_op: int, on_done: Callable[[BaseException | None], None]
    ) -> None:
        """Write a batch. `durable_op` is what was durable when this write was submitted."""
        ...

    def submit_seal(self, durable_op: int, on_done: Callable[[BaseException | None], None]) -> bool:
        """Write a seal, which proves that everything up to `durable_op` was durable.

        Return False if the log has no room for it yet.
        """
        ...

    def read(self, from_op: int, bytes_max: int) -> list[Batch]:
        """Return batches from `from_op` on, at least one if there is one.

        Raises OSError if they cannot be read now.
        """
        ...


class GroupStorage(Protocol):
    """The log and superblock of a replica in a group. Use it on the node's thread."""

    def submit(self, duty: Duty, on_done: Callable[[BaseException | None], None]) -> None:
        """Make a duty durable, then call `on_done` on the node's thread, with the error if any.

        A replica has at most one duty of each kind in progress. Duties take effect in the order of
        submission. After an error, nothing more becomes durable.
        """
        ...

    def plan_read(self, asked: ReadLog) -> Callable[[], Sequence[Batch]]:
        """Return a function that any thread may call for the readable batches of a request."""
        ...

    def batches(self, from_op: int, until_op: int, bytes_max: int) -> Sequence[Batch]:
        """Return durable batches for the local engine, at least one if the first is readable."""
        ...

    def scrub_from(self, from_op: int) -> tuple[int, BatchId | None]:
        """Read a part of the log, starting at an op, to check that it is still readable (H-5).

        Return the op at which to continue (0 at the end), and an unreadable batch if one was found.
        The position then does not advance until that batch and those before it are repaired.
        """
        ...

    @property
    def wants_seal(self) -> bool:
        """Whether the log is idle, and no later frame witnesses its last batch yet (S-7)."""
        ...

    def submit_seal(self, on_done: Callable[[BaseException | None], None]) -> None:
        """Write a seal, which proves that all earlier frames were durable."""
        ...
