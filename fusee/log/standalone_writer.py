"""The writer state of a standalone log: frames in flight, the durable position, and trimming.

For each frame, the driver gets a position, encodes the frame, calls `begin`, writes it and calls
`finish`. Up to two writes may be in flight. A write is durable only when it and all earlier writes
have finished (S-3). A write to a log that has been replaced since does not count (S-4).
"""

from collections import deque
from collections.abc import Mapping
from itertools import pairwise

import msgspec

from fusee.base.limits import WRITES_IN_FLIGHT_MAX
from fusee.log.index import IndexEntry, LogIndex, SegmentStart
from fusee.log.segment import SegmentHeader, SegmentSizes, spare_name
from fusee.log.segment_writer import SegmentWriter
from fusee.log.superblock import LogBase, Superblock
lazy from fusee.log.recovery.log_end import LogEnd
lazy from fusee.log.recovery.standalone_scan import LogScan


class Trim(msgspec.Struct, frozen=True):
    """A planned trim: the new base, and the segments before it. The driver saves the base first."""

    base: LogBase
    headers: tuple[SegmentHeader, ...]


class _Write(msgspec.Struct, gc=False):
    """A frame in flight."""

    op: int
    durable_op: int
    local_seq: int
    log_gen: int
    is_done: bool = False


class LogWriter(SegmentWriter):
    """Tracks the head, the durable position and the segments of a standalone log."""

    def __init__(
        self,
        end: LogEnd,
        starts: list[SegmentStart],
        index: LogIndex,
        *,
        earlier: tuple[SegmentHeader, ...] = (),
        prepared: SegmentHeader | None,
        spares: Mapping[str, SegmentHeader | None],
        sizes: SegmentSizes,
        boot_count: int,
        first_seq: int,
        log_gen: int,
    ) -> None:
        """`earlier` lists the segments before `starts`, which the scan skipped."""
        super().__init__(
            end,
            starts[-1].header,
            prepared=prepared,
            spares=spares,
            sizes=sizes,
            boot_count=boot_count,
            first_seq=first_seq,
        )
        self.head_op = end.op
        self.head_hash = end.hash
        self.durable_op = end.op
        self.log_gen = log_gen
        self.starts = starts
        self.earlier = earlier
        self.index = index
        self._mark_offset = 0
        """The offset in the current segment at which the next index entry is due."""
        self.in_flight: deque[_Write] = deque()
        """Frames handed to the disk and not finished."""
        self._witnessed_op = end.witnessed_op
        self._durable_seq = end.local_seq
        self._last_seq = end.local_seq
        self._last_boot = end.boot_count

    # ------------------------------------------------------------ frames

    @property
    def wants_seal(self) -> bool:
        """Whether a durable batch has no witness yet, so that a seal should be written (S-7)."""
        return not self.in_flight and self.durable_op > self._witnessed_op

    def roll(self) -> None:
        """Enter the next segment, noting the state of the log before its first frame."""
        super().roll()
        self._mark_offset = 0
        self.starts.append(SegmentStart(self.header, self._base()))

    def _base(self) -> LogBase:
        return LogBase(
            self.header.number,
            self.offset,
            self.head_op,
            self.head_hash,
            self._last_seq,
            self.prev_local,
        )

    def begin(
        self,
        envelope_hash: bytes,
        size_bytes: int,
        durable_op: int,
        op: int,
        batch_hash: bytes | None,
    ) -> int:
        """Note a frame as in flight at `offset`, and return its local_seq.

        It carries batch `op`; `batch_hash` is None for a seal, which names the head.
        """
        assert len(self.in_flight) < WRITES_IN_FLIGHT_MAX
        assert durable_op <= self.durable_op
        if self.offset >= self._mark_offset:
            self._add_mark()
        if batch_hash is None:
            assert op == self.head_op
        else:
            assert op == self.head_op + 1
            self.head_op = op
            self.head_hash = batch_hash
        local_seq = self.advance(envelope_hash, size_bytes)
        self.in_flight.append(_Write(op, durable_op, local_seq, self.log_gen))
        self._last_seq = local_seq
        self._last_boot = self.boot_count
        return local_seq

    def _add_mark(self) -> None:
        """Add the current position to the index, if an entry is due."""
        if self.index.is_due(self.header.number, self.offset):
            self.index.add(IndexEntry(self._base(), self._last_boot))
        self._mark_offset = self.index.due_offset

    def finish(self, local_seq: int) -> int:
        """Note the frame as written and return `durable_op`, which it may have moved."""
        pending = self.in_flight
        if pending[0].local_seq == local_seq:
            pending[0].is_done = True
        else:
            for write in pending:
                if write.local_seq == local_seq:
                    write.is_done = True
        while pending and pending[0].is_done:
            write = pending.popleft()
            self._durable_seq = write.local_seq
            if write.log_gen == self.log_gen:
                self.durable_op = write.op
                self._witnessed_op = write.durable_op
        return self.durable_op

    # ------------------------------------------------------------ trimming

    def plan_trim(
        self, before_op: int, kept_bytes: int = 0, halfway: LogBase | None = None
    ) -> Trim | None:
        """Plan to trim the segments that hold only batches below `before_op`, or return None.

        The newest `kept_bytes` of the log are never trimmed. `halfway` is the start of one of the
        segments that the scan skipped.
        """
        headers, base = list(self.earlier), self.starts[0].base
        left_bytes = sum(start.header.size_bytes for start in self.starts)
        if base.op >= before_op:
            return None
        if left_bytes < kept_bytes:
            return None if halfway is None else self._plan_unread(halfway, kept_bytes - left_bytes)
        for start, after in pairwise(self.starts):
            left_bytes -= start.header.size_bytes
            is_needed = after.base.op >= before_op or after.base.local_seq > self._durable_seq
            if is_needed or left_bytes < kept_bytes:
                break
            headers.append(start.header)
            base = after.base
        return Trim(base, tuple(headers)) if headers else None

    def _plan_unread(self, halfway: LogBase, kept_bytes: int) -> Trim | None:
        """Plan to trim skipped segments up to `halfway`, if `kept_bytes` of them would remain."""
        old = tuple(header for header in self.earlier if header.number < halfway.segment)
        left = self.earlier[len(old) :]
        if not old or sum(header.size_bytes for header in left) < kept_bytes:
            return None
        return Trim(halfway, old)

    def trim(self, trim: Trim) -> None:
        """Forget the segments of a trim that has been carried out; they are spares now."""
        self.earlier = tuple(one for one in self.earlier if one.number >= trim.base.segment)
        self.starts[:] = [one for one in self.starts if one.header.number >= trim.base.segment]
        self.index.drop_before(trim.base.segment)
        for header in trim.headers:
            self.retire(spare_name(header.number), header)


def writer_after_scan(
    scan: LogScan,
    spares: Mapping[str, SegmentHeader | None],
    booted: Superblock,
    sizes: SegmentSizes,
    earlier: tuple[SegmentHeader, ...],
) -> LogWriter:
    """Return a writer that continues the log where a scan ended."""
    return LogWriter(
        scan.end,
        scan.starts,
        scan.index,
        earlier=earlier,
        prepared=scan.prepared,
        spares=spares,
        sizes=sizes,
        boot_count=booted.boot_count,
        first_seq=booted.seq_floor,
        log_gen=booted.log_gen,
    )
