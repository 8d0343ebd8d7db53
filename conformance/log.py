"""Read the log of an engine while it runs, and write a copy that lacks some turns."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING, NamedTuple

from fusee.base.errors import AcknowledgedDataLost
from fusee.base.ids import ShardId
from fusee.log import superblock as sb
from fusee.log.batch import build_batch, decode_batch, sections
from fusee.log.recovery.chain import frame_at
from fusee.log.recovery.read_window import ReadWindow
from fusee.log.recovery.replica_scan import MemberBarred, ReplicaScan
from fusee.log.recovery.standalone_scan import LogScan
from fusee.offline.clone import copy_log
from fusee.offline.directory import read_directory, read_superblock
from fusee.record.group import Group, decode_section, encode_group, encode_sections

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence
    from pathlib import Path

    from fusee.io.disk.file_device import FileDevice
    from fusee.log.batch import Batch


class Entry(NamedTuple):
    """A record group, and its place in the log."""

    batch: Batch
    shard: int
    group: Group


class Log:
    """The part of a directory's log that has been read."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.entries: list[Entry] = []

    def read(self) -> list[Entry]:
        """Return the entries that have been written since the last call."""
        last_op = self.entries[-1].batch.op if self.entries else 0

        def scan(device: FileDevice, copies: Sequence[bytes | None]) -> list[Batch]:
            superblock = sb.choose(copies).superblock
            if superblock.is_of_group:
                return list(_replica_batches(device, superblock, last_op))
            batches = LogScan(device.read, device.files(), superblock).batches()
            return [batch for batch in batches if batch.op > last_op]

        try:
            batches = read_directory(self.directory, scan)
        except AcknowledgedDataLost, MemberBarred:
            return []  # The engine has written past the place that the scan took for the end.
        new = [
            Entry(batch, shard, group)
            for batch in batches
            for shard, content in sections(batch)
            for group in decode_section(content)
        ]
        self.entries += new
        return new

    def copy(self, directory: Path, entries: Iterable[Entry]) -> None:
        """Create a directory whose log has only some of the entries, and that has no run store."""
        source = read_superblock(self.directory)
        batches = [_batch_of(list(same)) for _, same in groupby(entries, lambda one: one.batch.op)]
        origin = sb.Origin("cut", 0, source.group_id)
        copy_log(directory, batches, origin, source.shard_count, format_level=source.format_level)


def _replica_batches(device: FileDevice, superblock: sb.Superblock, after: int) -> Iterator[Batch]:
    """Yield a replica's batches after an op, up to the first that is not written whole."""
    scan = ReplicaScan(device.read, device.files(), superblock)
    scan.run()
    windows = {header.number: ReadWindow(device.read, header) for header in scan.headers}
    for op in range(after + 1, scan.content.log.head.op + 1):
        place = scan.content.log.place_of(op)
        if place is None or (frame := frame_at(windows[place.segment], place.offset)) is None:
            return
        yield decode_batch(frame[1])


def _batch_of(entries: list[Entry]) -> Batch:
    by_shard: dict[ShardId, list[bytes]] = {}
    for _, shard, group in entries:
        data = encode_group(group.workflow_id, group.ordinal, group.marks, bytes(group.records))
        by_shard.setdefault(ShardId(shard), []).append(data)
    old = entries[0].batch
    head = old.group_id, old.epoch, old.view, old.op, old.prev, old.commit_op, old.ts_us
    return build_batch(*head, encode_sections(by_shard), group_count=len(entries))
