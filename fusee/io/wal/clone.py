"""Write the batches of another directory as a standalone log with a new identity.

Every batch gets the new group ID and therefore a new hash, so that neither group can mistake the
other's batches for its own (B-2, L-4). Small batches are merged, which makes the log smaller and
faster to read. A group of records is never split.

A crash leaves a partial log that looks complete, so give the directory its final name last.
"""

from collections.abc import Callable, Iterable, Iterator

import msgspec

from fusee.base.ids import OpNumber
from fusee.base.limits import BATCH_CLOSE_BYTES
from fusee.io.wal.standalone import StandaloneLog
from fusee.log.batch import DATA, Batch, build_batch, sections
from fusee.record.group import join_sections
lazy from fusee.io.wal.files import NewGroup
lazy from fusee.log.device import Device
lazy from fusee.log.segment import SegmentSizes


class Packed(msgspec.Struct):
    """The content of several batches, by shard, to be written as one batch."""

    by_shard: dict[int, list[memoryview]] = {}
    size_bytes: int = 0
    ts_us: int = 0
    group_count: int = 0

    def add(self, batch: Batch) -> None:
        """Append the sections of the next batch to their shards."""
        for shard, content in sections(batch):
            self.by_shard.setdefault(shard, []).append(content)
        self.size_bytes += len(batch.data)
        self.ts_us = batch.ts_us
        self.group_count += batch.group_count

    @property
    def sections(self) -> list[tuple[int, bytes]]:
        """The sections of the merged batch."""
        return [(shard, join_sections(self.by_shard[shard])) for shard in sorted(self.by_shard)]


def pack(batches: Iterable[Batch]) -> Iterator[Packed]:
    """Merge the data batches into batches of the largest size allowed.

    The protocol's own batches are left out, because they refer to members of the old group.
    """
    packed = Packed()
    for batch in batches:
        if batch.kind != DATA:
            continue
        if packed.by_shard and packed.size_bytes + len(batch.data) > BATCH_CLOSE_BYTES:
            yield packed
            packed = Packed()
        packed.add(batch)
    if packed.by_shard:
        yield packed


def write_log(
    device: Device, new: NewGroup, batches: Iterable[Batch], sizes: SegmentSizes | None = None
) -> int:
    """Format an empty directory and write the batches to it. Return the number written.

    Raises `StorageFull`, OSError or an error of `batches`, which all leave the directory unusable.
    """
    log = StandaloneLog.open(
        device, submitter=_Inline(device), on_batch=_none, now_us=0, format_new=new, sizes=sizes
    ).log
    view = log.superblock.view + 1  # A standalone engine starts a new view at each open.
    log.save_superblock(msgspec.structs.replace(log.superblock, view=view, log_view=view))
    for packed in pack(batches):
        batch = build_batch(
            new.group_id,
            epoch=0,
            view=view,
            op=OpNumber(log.head_op + 1),
            prev=log.head_hash,
            commit_op=log.head_op,
            ts_us=packed.ts_us,
            sections=packed.sections,
            group_count=packed.group_count,
        )
        log.submit(batch, log.durable_op, _done)
    if log.wants_seal:
        log.submit_seal(log.durable_op, _done)
    return log.head_op


class _Inline:
    """A submitter that writes synchronously and lets errors propagate."""

    def __init__(self, device: Device) -> None:
        self._device = device

    def submit(
        self,
        file: str,
        offset: int,
        data: memoryview,
        on_done: Callable[[BaseException | None], None],
    ) -> None:
        self._device.write(file, offset, data)
        on_done(None)


def _none(batch: Batch) -> None:
    raise AssertionError(f"a new directory holds op {batch.op}")


def _done(error: BaseException | None) -> None:
    if error is not None:
        raise error
