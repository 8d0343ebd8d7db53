"""The run stores of one machine, and the points at which its process may die over them.

Beside those of `sim.mortal`:

exported    a chunk was laid down for another replica
staged      a chunk of another replica was laid down
flipping    before, in and behind each write of a log that has such a store in hand
removing    a store is about to go: a half-made one, or one that was replaced
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.testing.store_disk import ChunkMemory
from sim.mortal import WatchedStores

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from sim.cluster.machine import Machine

STORE_POINTS: Final = {
    "applied": 0.01, "saved": 0.04, "exported": 0.2, "staged": 0.2, "building": 0.1,
    "flipping": 0.05, "removing": 0.25,
}  # fmt: skip
"""With the chance of dying there. They are passed a few times a seed, not a thousand."""


class MortalChunks(ChunkMemory):
    """Chunks that nobody flushes."""

    def __init__(self, machine: Machine, point: str) -> None:
        super().__init__()
        self._machine = machine
        self._point = point

    def put(self, data: bytes) -> bytes:
        """Keep a chunk, and pass the point."""
        known = super().put(data)
        self._machine.point(self._point)
        return known

    def crash(self) -> None:
        """Lose any of them; one that is torn counts as lost."""
        self.keep([known for known in self._chunks if self._machine.random.random() < 0.5])


class MortalStores(WatchedStores):
    """The stores of a replica, and the chunks that it gives and takes."""

    _machine: Machine

    def __init__(self, machine: Machine) -> None:
        super().__init__(machine)
        self._chunks = MortalChunks(machine, "exported"), MortalChunks(machine, "staged")
        self.given, self.taken = self._chunks

    def remove(self, store_op: int) -> None:
        """Pass the point, and remove one of them."""
        self._machine.point("removing")
        super().remove(store_op)

    def crash(self, choose: Callable[[Sequence[bytes]], bytes]) -> None:
        """End a life."""
        super().crash(choose)
        for chunks in self._chunks:
            chunks.crash()

    def _before(self, sql: str) -> None:
        if not self._machine.is_alone:
            super()._before(sql)
