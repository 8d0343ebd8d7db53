"""Plan the read of a peer's request on the node's thread, so that another thread can do it (PG-3).

The plan copies the positions of the batches. If their segment is recycled meanwhile, its frames
fail their checks, and the batches count as unreadable like any that were trimmed (H-3).
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

from fusee.log.content import BatchRange, FramePosition
from fusee.log.lookup import BatchReader
from fusee.vr.batch_requests import BATCHES_PER_MESSAGE_MAX
from fusee.vr.catch_up import fit_in_message
lazy from fusee.log.batch import Batch
lazy from fusee.log.device import Device
lazy from fusee.log.segment import SegmentHeader
lazy from fusee.log.superblock import BatchId
lazy from fusee.vr.ready import ReadLog


class _Excerpt(BatchRange):
    """The positions that some batches of a log had at one moment."""

    def __init__(self, log: BatchRange, ops: Iterable[int]) -> None:
        super().__init__(log.base)
        self._copied = {op: log.place_of(op) for op in ops}

    def place_of(self, op: int) -> FramePosition | None:
        return self._copied.get(op)


def plan_read(
    device: Device, headers: Mapping[int, SegmentHeader], log: BatchRange, asked: ReadLog
) -> Callable[[], list[Batch]]:
    """Return a function that returns the readable batches among those that a peer requested."""
    reader_of = partial(BatchReader, device.read_aside, dict(headers))
    if asked.after is None:
        reader = reader_of(_Excerpt(log, (one.op for one in asked.wanted)))
        return partial(_read_wanted, reader, asked.wanted)
    ops = range(asked.after.op + 1, asked.until_op + 1)[:BATCHES_PER_MESSAGE_MAX]
    return partial(_read_range, reader_of(_Excerpt(log, ops)), asked.after, ops)


def _read_wanted(reader: BatchReader, wanted: Sequence[BatchId]) -> list[Batch]:
    found = ((one, reader.batch_if_available(one.op)) for one in wanted)
    return fit_in_message(batch for one, batch in found if batch and batch.hash == one.hash)


def _read_range(reader: BatchReader, after: BatchId, ops: range) -> list[Batch]:
    batches = fit_in_message(map(reader.batch_if_available, ops))
    # Check the first batch's `prev`, because the batch before it may be unreadable (H-5).
    return batches if batches and batches[0].prev == after.hash else []
