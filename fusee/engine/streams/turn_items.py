"""The items that workflow code writes in one turn.

They follow the turn's records in the log, each batch with a `TurnWritten` record. Only the last
recorded turn can therefore lack items, and its replay writes those that are missing (SW-6).
"""

from __future__ import annotations

from typing import TYPE_CHECKING
from zlib import crc32

from msgspec.structs import replace

from fusee.base.format_levels import FormatLevel
from fusee.engine.streams.append import append_with_record, totals_of
from fusee.engine.streams.writes import BATCH_BYTES, ITEM_OVERHEAD_BYTES, check_room, writes_of
from fusee.record.kinds import TurnWritten

if TYPE_CHECKING:
    from fusee.engine.core import Core
    from fusee.engine.run_state import RunState
    from fusee.engine.streams.writes import Item


class TurnItems:
    """Implements `program.PendingItems`. `recorded` says what this turn has written before."""

    def __init__(self, core: Core, run: RunState, recorded: TurnWritten | None) -> None:
        self._core = core
        self._run = run
        self._recorded = recorded
        self._count = self._checksum = 0
        self._batches: list[tuple[list[Item], TurnWritten]] = []
        self._items: list[Item] = []
        self._names: set[str] = set()
        self._size_bytes = self._batch_bytes = 0

    def add(self, name: str, payload: bytes) -> None:
        """Take the code's next item. Raises `writes.REFUSALS`."""
        recorded = self._recorded
        if recorded is None:
            size_bytes = len(name) + len(payload) + ITEM_OVERHEAD_BYTES
            self._names.add(name)
            self._size_bytes += size_bytes
            check_room(self._core, self._run, self._names, self._size_bytes)
            if self._batch_bytes + size_bytes > BATCH_BYTES:
                self._end_batch()
            self._items.append((name, payload))
            self._batch_bytes += size_bytes
        self._count += 1
        self._checksum = crc32(payload, crc32(name.encode(), self._checksum))
        # If changed code begins with other items, nothing tells which of them are new.
        if recorded and recorded.count == self._count and recorded.checksum == self._digest():
            self._recorded = None

    def append(self) -> None:
        """Append the new items. The turn's records must have been appended."""
        self._end_batch()
        core, run = self._core, self._run
        for items, counted in self._batches:
            record = counted
            if core.log.format_level >= FormatLevel.VOID_ITEMS:
                before = (run.streams or totals_of(core, run)).count
                record = replace(counted, entries_before=before, streams=tuple(dict(items)))
            append_with_record(core, run, writes_of(items, 0, 0, 0), record)

    def _end_batch(self) -> None:
        if self._items:
            record = TurnWritten(self._core.log.recent_us, self._count, self._digest())
            self._batches.append((self._items, record))
            self._items, self._batch_bytes = [], 0

    def _digest(self) -> bytes:
        return self._checksum.to_bytes(4)
