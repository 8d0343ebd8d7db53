"""The items of a run's streams: their groups, their numbers, and their totals.

Items and restart markers are a run's *entries*. They are numbered from 1 across all of its streams,
in the order of the log, so no record holds a number (IT-2). The rules are in
docs/internals/streams.md.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from fusee.base.limits import KIB
from fusee.record.group import decode_records
from fusee.record.kinds import ItemsWritten

RUN_OFFSETS = 100_000_000
"""The offsets that each run of an ID has. A run has fewer entries."""
ENTRY_BYTES = 8
"""What an entry counts for beyond its stored bytes. With up to 512 MiB, the offsets suffice."""
ENTRIES_MAX = 512 * KIB * KIB // ENTRY_BYTES
"""The higher numbers of a run are left for the markers of its reset (IT-9)."""
FIRST_RUN_START = ENTRIES_MAX
"""Stands for the offset 0 in a request, where 0 means no offset. No entry has it. From level 6."""
GROUP_BYTES = 8 * KIB
"""A group ends at about this size, because a reader decodes and decrypts whole groups."""
STEP_COUNTS_MAX = 64
_RECORD_BYTES = 16

_encode = msgspec.msgpack.Encoder().encode
decode_values = msgspec.msgpack.Decoder(list[bytes]).decode
"""Return the encoded items in `ItemsWritten.values`."""


class Write(NamedTuple):
    """Consecutive items of one stream and one attempt. Without values, it is a restart marker."""

    stream: str
    position: int
    """The position of the step, or 0 for workflow code."""
    attempt: int
    values: Sequence[bytes]
    first: int = 0
    """How many items the same call of the step's function has written before these."""


class StreamInfo(msgspec.Struct, array_like=True, gc=False):
    """Where the entries of one stream are among those of its run."""

    first: int
    last: int = 0
    newest: int = 0
    """The number of its newest item, which precedes `last` if that is a marker; 0 for none."""
    position_max: int = 0
    """The highest position of a step that has an entry in the stream."""


class StreamTotals(msgspec.Struct, array_like=True, gc=False):
    """What is known of a run's streams without their items. It needs no key."""

    count: int = 0
    """The number of the last entry."""
    size_bytes: int = 0
    step_counts: dict[int, int] = {}
    """For the `STEP_COUNTS_MAX` steps that have written last, the items of their present call."""
    streams: dict[str, StreamInfo] = {}

    def add(self, records: Iterable[object], stored_bytes: int) -> None:
        """Count the records of the next group, which take `stored_bytes`."""
        count = self.count
        for record in records:
            if type(record) is not ItemsWritten:
                continue
            info = self.streams.get(record.stream)
            if info is None:
                info = self.streams[record.stream] = StreamInfo(count + 1)
            info.last = count = count + (record.count or 1)
            if record.count:
                info.newest = count
            if position := record.position:
                info.position_max = max(info.position_max, position)
                counts = self.step_counts
                if counts.pop(position, None) is None and len(counts) >= STEP_COUNTS_MAX:
                    del counts[next(iter(counts))]
                counts[position] = record.first + record.count
        self.size_bytes += stored_bytes + ENTRY_BYTES * (count - self.count)
        self.count = count

    def copy(self) -> StreamTotals:
        """Return totals that change independently of these."""
        streams = {name: replace(info) for name, info in self.streams.items()}
        return replace(self, step_counts=dict(self.step_counts), streams=streams)


def count_entries(group: bytes) -> int:
    """Return how many entries the stored records of a group have."""
    return sum(r.count or 1 for r in decode_records(group) if type(r) is ItemsWritten)


def offset_of(ordinal: int, number: int) -> int:
    """Return the offset of an entry. With the number 0, it precedes all entries of the run."""
    return (ordinal - 1) * RUN_OFFSETS + number


def place_of(offset: int) -> tuple[int, int]:
    """Return the ordinal of an offset's run, and the number of its entry."""
    earlier_runs, number = divmod(offset, RUN_OFFSETS)
    return earlier_runs + 1, number


def pack(writes: Iterable[Write]) -> Iterator[list[ItemsWritten]]:
    """Yield the records of writes, group by group."""
    records: list[ItemsWritten] = []
    size_bytes = 0
    for stream, position, attempt, values, before in writes:
        size_bytes += _RECORD_BYTES + len(stream)
        first = 0
        for index, value in enumerate(values):
            if size_bytes >= GROUP_BYTES and index > first:
                some = _encode(values[first:index])
                full = ItemsWritten(stream, position, attempt, index - first, some, before + first)
                yield [*records, full]
                records, size_bytes, first = [], _RECORD_BYTES + len(stream), index
            size_bytes += len(value) + 2
        rest = _encode(values[first:]) if values else b""
        count = len(values) - first
        records.append(ItemsWritten(stream, position, attempt, count, rest, before + first))
        if size_bytes >= GROUP_BYTES:
            yield records
            records, size_bytes = [], 0
    if records:
        yield records
