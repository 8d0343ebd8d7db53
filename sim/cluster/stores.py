"""The run stores of one machine, and the crash points in their operations.

In addition to those of `sim.store_faults` and `sim.store_crash_points`:

flipping    before, during and after each log write while a received store is being installed
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.testing.world.store_disk import ChunkMemory
from sim.store_crash_points import CrashPointMixin
from sim.store_faults import WatchedStores

if TYPE_CHECKING:
    from fusee.testing.world.store_disk import ChooseImage
    from sim.cluster.machine import Machine

STORE_POINTS: Final = {
    "applied": 0.01, "saved": 0.04, "exported": 0.2, "staged": 0.2, "building": 0.1,
    "flipping": 0.05, "removing": 0.25,
}  # fmt: skip
"""With the chance of dying there. They are passed a few times a seed, not a thousand."""


class CrashPointChunks(ChunkMemory):
    """Checkpoint chunks that are never flushed, so a crash may lose them."""

    def __init__(self, machine: Machine) -> None:
        super().__init__()
        self._machine = machine

    def crash(self) -> None:
        """Lose any of them; one that is torn counts as lost."""
        self.keep([known for known in self._chunks if self._machine.random.random() < 0.5])


class CrashPointStores(CrashPointMixin, WatchedStores):
    """A replica's stores, and the checkpoint chunks that it sends and receives."""

    def __init__(self, machine: Machine) -> None:
        super().__init__(machine)
        self._chunks = CrashPointChunks(machine), CrashPointChunks(machine)
        self._watch_chunks(*self._chunks)

    def crash(self, choose: ChooseImage) -> None:
        """End a life."""
        super().crash(choose)
        for chunks in self._chunks:
            chunks.crash()

    def _before(self, sql: str) -> None:
        if not self._machine.is_alone:
            super()._before(sql)
