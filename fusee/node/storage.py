"""The interfaces through which a node writes its log: standalone and in a group."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.log.batch import Batch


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
