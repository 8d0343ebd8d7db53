"""Crash points during a checkpoint transfer, for run stores in memory and in files.

exported    a chunk was written for another replica
staged      a chunk from another replica was written
removing    a half-built or replaced store is about to be removed
"""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

if TYPE_CHECKING:
    from collections.abc import Collection

    from fusee.store.checkpoint.chunks import Chunks
    from fusee.store.stores import Stores
    from sim.store_faults import StoreWorld


class CrashPointMixin:
    """A mixin that adds the crash points. List it before the `Stores` base class."""

    _machine: StoreWorld
    given: Chunks
    taken: Chunks

    def _watch_chunks(self, given: Chunks, taken: Chunks) -> None:
        self.given = _WatchedChunks(given, self._machine, "exported")
        self.taken = _WatchedChunks(taken, self._machine, "staged")

    def remove(self, store_op: int) -> None:
        """Pass the point, and remove one of them."""
        self._machine.point("removing")
        cast("Stores", super()).remove(store_op)


class _WatchedChunks:
    def __init__(self, chunks: Chunks, machine: StoreWorld, point: str) -> None:
        self._chunks = chunks
        self._machine = machine
        self._point = point

    def put(self, data: bytes) -> bytes:
        known = self._chunks.put(data)
        self._machine.point(self._point)
        return known

    def get(self, known: bytes) -> bytes | None:
        return self._chunks.get(known)

    def keep(self, chunks: Collection[bytes]) -> None:
        self._chunks.keep(chunks)
