"""When the log of an idle member gets a witness of its last batch (S-7)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.base.clock import FOREVER_NS

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.node.group_storage import GroupStorage

SEAL_NS: Final = 50_000_000
"""How long the log must be idle before it is sealed."""


class IdleSealer:
    """Seals an idle log, so that recovery can prove that its last batch was durable (S-7)."""

    def __init__(self, storage: GroupStorage, stop: Callable[[BaseException], None]) -> None:
        self._storage = storage
        self._stop = stop
        self.wrote_ns = 0
        """When the last write began."""

    @property
    def due_ns(self) -> int:
        """When to seal the log if nothing more is written."""
        return self.wrote_ns + SEAL_NS if self._storage.wants_seal else FOREVER_NS

    def look(self, now_ns: int) -> None:
        """Seal the log if that is due. Call on every tick."""
        if now_ns >= self.due_ns:
            self.wrote_ns = now_ns
            self._storage.submit_seal(self._sealed)

    def _sealed(self, error: BaseException | None) -> None:
        if error is not None:
            self._stop(error)
