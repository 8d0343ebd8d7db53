"""Recover a standalone log: yield every batch of the chain, then classify its end.

    scan = LogScan(read, files, superblock)
    for batch in scan.batches():        # streams; keeps one window in memory
        ...
    scan.end                            # LogEnd: where, which class, which case

A standalone engine has no peer to repair from (S-10). If a witness proves that an acknowledged
batch is gone, the scan raises `AcknowledgedDataLost` and the log does not open. Damage without a
witness ends the log, and the caller must report it from `scan.end`.

The scan only reads, so it destroys no evidence (S-11).
"""

from collections.abc import Iterable, Iterator

import msgspec

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused
from fusee.base.limits import BLOCK_SIZE
from fusee.log.boot import SEQ_GAP
from fusee.log.index import IndexEntry, LogIndex, SegmentStart
from fusee.log.recovery.chain import Chain, ChainCursor, ChainedFrame
from fusee.log.recovery.damage import Evidence, end_class, find_cause, find_evidence
from fusee.log.recovery.log_end import EndClass, LogEnd, LogPosition
from fusee.log.recovery.read_window import (
    ReadFunction,
    ReadWindow,
    raise_unless_disk_error,
    read_blocks,
)
from fusee.log.segment import (
    DATA_START,
    HEADER_COPIES,
    BadSegment,
    SegmentFault,
    SegmentHeader,
    choose_header,
    segment_name,
    segment_number,
)
lazy from fusee.log.batch import Batch
lazy from fusee.log.superblock import Superblock


class LogScan:
    """One recovery pass over a standalone log.

    It also collects the segments and builds an index.
    """

    def __init__(
        self,
        read: ReadFunction,
        files: Iterable[str],
        superblock: Superblock,
        *,
        is_fresh: bool = False,
    ) -> None:
        """`is_fresh` says that the caller has just formatted the directory, so it has no frames."""
        if superblock.is_of_group:
            raise DirectoryRefused(
                "superblock: this directory belongs to a member of a group. Open it with its"
                " cluster."
            )
        self._device_read = read
        self._is_fresh = is_fresh
        self._unreadable: list[tuple[str, int]] = []
        self._superblock = superblock
        self._headers = load_headers(read, files, superblock)
        windows = [ReadWindow(self._read, header) for header in self._headers]
        chain = Chain(superblock.base, superblock)
        self._walk = ChainCursor(chain, windows, superblock.base.offset)
        self._end: LogEnd | None = None
        self.starts = [SegmentStart(windows[0].header, superblock.base)]
        """Segments that hold frames, in order; the last one is where the log ends."""
        self.index = LogIndex()

    @property
    def end(self) -> LogEnd:
        """How the log ends; known when `batches` is exhausted."""
        assert self._end is not None, "scan not finished"
        return self._end

    @property
    def prepared(self) -> SegmentHeader | None:
        """The segment after the last one in use, if it exists already."""
        used = len(self.starts)
        return self._headers[used] if used < len(self._headers) else None

    @property
    def newest_segment(self) -> int:
        """The number of the newest existing segment, used or not."""
        return self._headers[-1].number

    def batches(self) -> Iterator[Batch]:
        """Yield every batch in order. Raises `AcknowledgedDataLost`, `DirectoryRefused`."""
        walk = self._walk
        index = self.index
        while (frame := walk.peek()) is not None:
            if walk.index == len(self.starts):
                self.starts.append(SegmentStart(walk.window.header, walk.base()))
            if index.is_due(self.starts[-1].header.number, walk.offset):
                index.add(IndexEntry(walk.base(), walk.chain.boot_count))
            if frame.batch is not None:
                self._check_vouch(frame, walk.window, walk.offset)
            walk.advance(frame)
            if frame.batch is not None:
                yield frame.batch
        self._end = self._close(walk)

    def confirm(self, read: ReadFunction) -> LogEnd:
        """Return the end of the log. If it is uncertain, read it again before it is overwritten.

        A misdirected read, or a block corrupted in transit, looks like damage although the disk
        holds an acknowledged batch or its witness. `read` must not be cached. Raises as `batches`
        does, and `DirectoryRefused` if the second read differs.
        """
        first = self.end
        if first.is_certain:
            return first
        self._device_read = read
        index = self._walk.index
        windows = [*self._walk.windows[:index]]
        windows += [ReadWindow(self._read, header) for header in self._headers[index:]]
        again = ChainCursor(self._walk.chain, windows, self._walk.offset, index)
        if again.peek() is not None:
            found = "a whole batch"
        else:
            second = self._close(again)
            if second == first:
                return first
            found = second.reason
        raise DirectoryRefused(
            f"{first.place}: the disk returned other bytes when it was read again:"
            f" {first.reason}, and then: {found}. Nothing was opened or changed."
            " Check the disk, its connection and the memory of this machine, then open again."
        )

    def _read(self, file: str, offset: int, size: int) -> bytes:
        """Read from the device, and record each single block that fails."""
        try:
            return self._device_read(file, offset, size)
        except OSError as error:
            raise_unless_disk_error(error)
            if size == BLOCK_SIZE:
                self._unreadable.append((file, offset))
            raise

    def _check_vouch(self, frame: ChainedFrame, window: ReadWindow, offset: int) -> None:
        """Refuse a batch that differs from the superblock's vouch or checkpoint at its op (I-4)."""
        assert frame.batch is not None
        for known in (self._superblock.vouch, self._superblock.checkpoint):
            if frame.batch.op == known.op and frame.batch.hash != known.hash:
                raise DirectoryRefused(
                    f"{window.file}, byte {offset}, op {known.op}: the log holds a different"
                    " batch than the superblock names. Files of two directories are mixed."
                )

    def _close(self, walk: ChainCursor) -> LogEnd:
        chain, windows, index, offset = walk.chain, walk.windows, walk.index, walk.offset
        found_index, found_offset = index, offset
        finding = find_cause(windows[index], offset, chain)
        if finding.has_older_unit and not finding.proves_lost_write and index + 1 < len(windows):
            # The missing frame may not have fitted here. It would then start the next segment.
            first = find_cause(windows[index + 1], DATA_START, chain)
            if not first.has_older_unit or (finding.case == 1 and first.case in (2, 3)):
                finding, found_index, found_offset = first, index + 1, DATA_START
        # In case 7 the frame at this very offset is intact, and may be a witness too.
        search_from = offset if finding.case == 7 else offset + BLOCK_SIZE
        found = windows[found_index].header
        place = LogPosition(found.number, found.file, found_offset, chain.op + 1)
        own = None if finding.case == 7 else place
        searched = () if self._is_fresh else self._headers[index:]
        evidence = find_evidence(self._read, searched, search_from, chain, own)
        evidence = self._sound(evidence, found.number)
        kind, case, reason = end_class(finding, evidence)
        end = LogEnd(
            op=chain.op,
            hash=chain.hash,
            view=chain.view,
            ts_us=chain.ts_us,
            local_seq=chain.local_seq,
            prev_local=chain.prev_local,
            boot_count=chain.boot_count,
            witnessed_op=chain.witnessed_op,
            seq_max=evidence.seq_max,
            write_segment=windows[index].header.number,
            write_offset=offset,
            place=place,
            end_class=kind,
            case=case,
            reason=reason,
            identity=finding.identity,
            witness=evidence.witness or evidence.after_lost_seal or evidence.next_batch,
        )
        durable_op = max(self._superblock.vouch.op, self._superblock.checkpoint.op)
        if durable_op > chain.op:
            text = f"the superblock proves that everything up to op {durable_op} was durable"
            end = msgspec.structs.replace(
                end, end_class=EndClass.FAULTY, case=6, reason=f"{reason}; {text}"
            )
        if end.case == 6:
            raise _acknowledged_data_lost(end)
        self._check_prepared(end)
        if not end.is_certain:
            self._check_readable(end.place)
        return end

    def _check_prepared(self, end: LogEnd) -> None:
        """Refuse an unused segment that a later boot created than the superblock records.

        Every boot numbers its frames from `SEQ_GAP` above the highest number known before it.
        """
        prepared = self.prepared
        newest_seq = max(self._superblock.seq_floor, end.local_seq, end.seq_max)
        if prepared is not None and prepared.first_seq >= newest_seq + SEQ_GAP:
            raise DirectoryRefused(
                f"{prepared.file}: the file was made in a later boot than the superblock knows. The"
                " superblock is older than the log. Restore this directory from a backup."
            )

    def _sound(self, evidence: Evidence, segment: int) -> Evidence:
        """Return the evidence without `next_batch` if that frame may not be the next batch."""
        batch = evidence.next_batch
        # After an uncertain end was abandoned, the frames that followed it may still be there. And
        # a batch in another segment may be the missing frame itself, which did not fit here.
        if batch is None or (self._superblock.unknown is None and batch.segment == segment):
            return evidence
        return msgspec.structs.replace(evidence, next_batch=None)

    def _check_readable(self, place: LogPosition) -> None:
        """Refuse to end the log at a read error, because the block may be readable next time."""
        behind = [where for where in self._unreadable if where >= (place.file, place.offset)]
        if not behind:
            return
        raise DirectoryRefused(
            f"{place}: the disk reports errors when it is read here (in {min(behind)[0]}, from byte"
            f" {min(behind)[1]} on). The unreadable blocks may hold acknowledged data. Nothing"
            " was opened or changed. Repair the disk or its connection and open again, or restore"
            " this directory from a backup."
        )


def _acknowledged_data_lost(end: LogEnd) -> AcknowledgedDataLost:
    positions = [str(end.place)]
    witness = ""
    if end.witness is not None:
        witness = f" (witness: {end.witness})"
        positions.append(str(end.witness))
    return AcknowledgedDataLost(
        f"{end.place}: {end.reason}{witness}. The log is intact up to op {end.op}; batches after"
        " it were acknowledged and are damaged or missing. Nothing was opened or changed."
        " Restore this directory from a backup.",
        positions,
    )


def load_headers(
    read: ReadFunction, files: Iterable[str], superblock: Superblock
) -> list[SegmentHeader]:
    """Return the headers of all segments from the log's base on. Raises if one is missing."""
    return [require_header(read, one, superblock) for one in segment_numbers(files, superblock)]


def segment_numbers(files: Iterable[str], superblock: Superblock) -> list[int]:
    """Return the numbers of all segments from the log's base on. Raises if one is missing."""
    base = superblock.base.segment
    numbers = sorted(
        number for name in files if (number := segment_number(name)) is not None and number >= base
    )
    for expected, number in enumerate(numbers or [base + 1], start=base):
        if expected != number:
            name = segment_name(expected)
            raise AcknowledgedDataLost(
                f"{name}: the file is missing. Restore this directory from a backup.",
                [f"{name}, byte 0, op {superblock.base.op + 1 if expected == base else 0}"],
            )
    newest = numbers[-1] if numbers else base
    if newest < superblock.segment_max:
        name = segment_name(newest + 1)
        raise AcknowledgedDataLost(
            f"{name}: the file is missing, and segments up to {superblock.segment_max} were made."
            " It may have held acknowledged data. Restore this directory from a backup.",
            [f"{name}, byte 0, op 0"],
        )
    return numbers


def load_header(read: ReadFunction, number: int, superblock: Superblock) -> SegmentHeader | None:
    """Return the header of a segment, or None if both copies are damaged.

    Raises `DirectoryRefused` for a file of another directory or of a newer release.
    """
    try:
        return _read_header(read, number, superblock)
    except AcknowledgedDataLost:
        return None


def require_header(read: ReadFunction, number: int, superblock: Superblock) -> SegmentHeader:
    """Return the header of a segment. Raises unless the file is this log's, and has its size."""
    header = _read_header(read, number, superblock)
    _check_whole(read, header)
    return header


def _read_header(read: ReadFunction, number: int, superblock: Superblock) -> SegmentHeader:
    name = segment_name(number)
    blocks: list[bytes | None] = [
        read_blocks(read, name, copy * BLOCK_SIZE, BLOCK_SIZE) for copy in range(HEADER_COPIES)
    ]
    try:
        header = choose_header(blocks)
    except BadSegment as bad:
        if bad.fault in (SegmentFault.OTHER_FORMAT, SegmentFault.UNKNOWN_FLAGS):
            raise DirectoryRefused(
                f"{name}: {bad.fault}. The log was written by a later build; open the directory"
                " with that one."
            ) from None
        raise AcknowledgedDataLost(
            f"{name}, byte 0: {bad.fault}, in all copies of the header. The file may hold"
            " acknowledged data. Restore this directory from a backup.",
            [f"{name}, byte 0, op 0"],
        ) from None
    ours = (number, superblock.group_id, superblock.incarnation)
    if (header.number, header.group_id, header.incarnation) != ours:
        advice = "Restore the right file."
        if len(superblock.members) > 1:
            advice = "Move it out of the directory, and start the replica: it rebuilds its log."
        raise DirectoryRefused(
            f"{name}: the file belongs to another directory or has the wrong name (its header says"
            f" segment {header.number}). {advice}"
        )
    return header


def _check_whole(read: ReadFunction, header: SegmentHeader) -> None:
    """Refuse a segment file that is shorter than its header says.

    Otherwise the missing part would read as zeros, with no witness to show that data was lost.
    """
    last = header.size_bytes - BLOCK_SIZE
    try:
        is_whole = len(read(header.file, last, BLOCK_SIZE)) == BLOCK_SIZE
    except OSError as error:
        raise_unless_disk_error(error)
        return  # The block exists but is unreadable. The scan classifies that.
    if not is_whole:
        raise AcknowledgedDataLost(
            f"{header.file}: the file was cut short; it was created with {header.size_bytes} bytes."
            " The missing part may have held acknowledged data. Nothing was opened or changed."
            " Restore this directory from a backup.",
            [f"{header.file}, byte {last}, op 0"],
        )
