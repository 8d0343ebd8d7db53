"""The log of a standalone engine: recovery at open, then writing, trimming and reading.

Use it on the owner's thread. `submit` encodes a frame into the device's buffer and passes it to a
`Submitter`, which writes it inline or in a thread and reports back on the owner's thread. One write
is in flight at a time.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from functools import partial

import msgspec

from fusee.base.checksum import NO_HASH
from fusee.base.errors import DirectoryRefused, StorageFull
from fusee.io.disk.read_ahead import ReadAhead
from fusee.io.wal.files import (
    NewGroup,
    ensure_first_segment,
    format_directory,
    header_of,
    load_spares,
    load_superblock,
    retire_segment,
    save_superblock,
)
from fusee.io.wal.log_base import WriteAheadLog
from fusee.log.boot import next_boot
from fusee.log.device import Device, NotBegun, Submitter
from fusee.log.frame import SEAL_BYTES, FrameKind, encode_frame_into, frame_bytes
from fusee.log.index import read_batches
from fusee.log.recovery.standalone_scan import LogScan
from fusee.log.segment import SegmentSizes, segment_name
from fusee.log.standalone_writer import LogWriter, writer_after_scan
from fusee.log.superblock import Checkpoint, LogBase, Superblock, SuperblockVersion
lazy from fusee.log.batch import Batch
lazy from fusee.log.recovery.log_end import LogEnd
lazy from fusee.log.segment_writer import SegmentPlan

type Done = Callable[[BaseException | None], None]
type _Held = tuple[Batch, int, Done]


_BATCH = FrameKind.BATCH


class RecoveryReport(msgspec.Struct, frozen=True):
    """An open log, and what recovery found."""

    log: StandaloneLog
    superblock: Superblock
    end: LogEnd
    ts_us: int
    """Group time never goes below this."""
    repaired_copies: tuple[int, ...]
    is_new: bool

    @property
    def reports(self) -> tuple[str, ...]:
        """Warnings for the operator. Empty after a normal open."""
        lines: list[str] = []
        if self.end.report:
            lines.append(self.end.report)
        if self.repaired_copies:
            lines.append(
                f"superblock: copies {list(self.repaired_copies)} were damaged or lost; rewritten"
            )
        return tuple(lines)


class LogTrimmed(LookupError):
    """The requested batch lies before the log's base."""


class StandaloneLog(WriteAheadLog[LogWriter]):
    """The open log of a standalone engine. Create it with `open`."""

    def __init__(
        self,
        device: Device,
        submitter: Submitter,
        writer: LogWriter,
        stored: SuperblockVersion,
        kept_bytes: int,
    ) -> None:
        super().__init__(device, submitter, writer, stored)
        self._kept_bytes = kept_bytes
        self._log_view = stored.superblock.log_view
        self._held: _Held | None = None
        self._writing_seq = 0
        self._on_done: Done = _no_write
        self.archive_hold.begin_op = lambda: self.begin.op

    @classmethod
    def open(
        cls,
        device: Device,
        *,
        submitter: Submitter,
        on_batch: Callable[[Batch], None],
        now_us: int,
        format_new: NewGroup | None = None,
        sizes: SegmentSizes | None = None,
        reads_ahead: bool = False,
        resumes: bool = False,
    ) -> RecoveryReport:
        """Open the directory, and pass its batches to `on_batch` in order.

        With `resumes`, segments that the run store is known to cover are skipped. With
        `reads_ahead`, a thread prefetches the log. An empty directory is formatted as `format_new`.

        Raises `DirectoryRefused` or `AcknowledgedDataLost`. In that case nothing is changed, except
        that bad copies of the superblock may have been repaired.
        """
        sizes = sizes or SegmentSizes()
        loaded = load_superblock(device)
        if loaded is not None:
            stored, repaired = loaded
        elif format_new is not None:
            stored, repaired = format_directory(device, format_new, now_us=now_us), []
        else:
            raise DirectoryRefused(
                "there is no superblock file, so this is not a Fusee directory. Check the path."
            )
        is_new = stored.superblock.boot_count == 0
        ensure_first_segment(device, stored.superblock, sizes)
        known = stored.superblock
        if resumes and known.resume is not None and known.resume.op > known.base.op:
            known = msgspec.structs.replace(known, base=known.resume)
        reads_ahead &= not is_new  # One small segment is not worth a thread and its buffers.
        with ReadAhead(device.read) if reads_ahead else nullcontext(device) as reader:
            scan = LogScan(reader.read, device.files(), known, is_fresh=loaded is None)
            for batch in scan.batches():
                on_batch(batch)
        end = scan.confirm(device.read)
        booted = next_boot(stored.superblock, end, scan.newest_segment)
        spares = load_spares(device, booted)
        stored = save_superblock(device, booted, stored)
        unread = range(booted.base.segment, known.base.segment)
        found = [header_of(device, segment_name(number), booted) for number in unread]
        earlier = tuple(header for header in found if header is not None)
        writer = writer_after_scan(scan, spares, booted, sizes, earlier)
        log = cls(device, submitter, writer, stored, sizes.kept_bytes)
        return RecoveryReport(log, booted, end, booted.ts_us, tuple(repaired), is_new)

    # ------------------------------------------------------------ state

    is_instant = False

    @property
    def head_op(self) -> int:
        """Op of the last batch submitted."""
        return self._writer.head_op

    @property
    def head_hash(self) -> bytes:
        """Hash of the last batch submitted."""
        return self._writer.head_hash

    @property
    def durable_op(self) -> int:
        """Highest op up to which everything is durable on this disk."""
        return self._writer.durable_op

    @property
    def busy(self) -> bool:
        """Whether a write is in flight or is waiting for the next segment."""
        return bool(self._writer.in_flight) or self._held is not None

    @property
    def wants_seal(self) -> bool:
        """Whether something is durable that no later frame witnesses yet (S-7)."""
        return self._writer.wants_seal

    # ------------------------------------------------------------ frames

    def submit(self, batch: Batch, durable_op: int, on_done: Done) -> None:
        """Start writing the next batch. `durable_op` is the op that is durable so far (S-1).

        A batch that does not fit waits while the next segment is being created, or cannot be for
        lack of descriptors. Raises `StorageFull` if there is no space. Nothing was written then,
        not even a seal, and the batch may be submitted again.
        """
        if self.failed is not None:
            self._check_running()
        writer = self._writer
        assert not writer.in_flight, "one write in flight"
        assert self._held is None, "a batch already waits for the next segment"
        assert batch.op == writer.head_op + 1
        assert batch.prev == writer.head_hash
        size_bytes = frame_bytes(len(batch.data))
        if writer.offset + size_bytes > writer.size_bytes:
            held = (batch, durable_op, on_done)
            if writer.is_preparing or not self._is_next_made():
                self._held = held
                writer.is_full = True
                return
            if writer.would_skip_uncertain_frame:
                self.submit_seal(durable_op, partial(self._covered, held))
                return
            writer.roll()
            assert writer.has_room(size_bytes), "a frame must fit an empty segment"
        self._write(_BATCH, batch.op, batch.hash, batch.data, size_bytes, durable_op, on_done)

    @property
    def has_place_for_seal(self) -> bool:
        """Whether a seal can be written now. A seal never waits for a segment."""
        return self._writer.has_room(SEAL_BYTES) or self._writer.is_prepared

    def submit_seal(self, durable_op: int, on_done: Done) -> bool:
        """Start writing a seal, which proves that `durable_op` was durable (S-7).

        Return False, and write nothing, if there is no room for it yet.
        """
        self._check_running()
        assert not self.busy, "one write in flight"
        if not self.has_place_for_seal:
            return False
        writer = self._writer
        if not writer.has_room(SEAL_BYTES):
            writer.roll()
        self._write(FrameKind.SEAL, writer.head_op, NO_HASH, b"", SEAL_BYTES, durable_op, on_done)
        return True

    def _write(
        self,
        kind: int,
        op: int,
        body_hash: bytes,
        body: bytes,
        size_bytes: int,
        durable_op: int,
        on_done: Done,
    ) -> None:
        writer = self._writer
        offset = writer.offset
        buffer = self._device.buffer(size_bytes)
        digest = encode_frame_into(
            buffer,
            offset,
            writer.file_key,
            kind=kind,
            boot_count=writer.boot_count,
            local_seq=writer.next_seq,
            log_gen=writer.log_gen,
            accept_view=self._log_view,
            durable_op=durable_op,
            op=op,
            prev_local=writer.prev_local,
            body_hash=body_hash,
            body=body,
        )
        batch_hash = body_hash if kind == _BATCH else None
        self._writing_seq = writer.begin(digest, size_bytes, durable_op, op, batch_hash)
        self._on_done = on_done
        if offset < writer.due_offset <= writer.offset:
            self.on_segment_due()  # SP-4
        self._submitter.submit(writer.file, offset, buffer, self._written)

    def _written(self, error: BaseException | None) -> None:
        if error is not None:
            self.fail(error)
        else:
            self._writer.finish(self._writing_seq)
        self._on_done(error)

    def _covered(self, held: _Held, error: BaseException | None) -> None:
        """Submit the waiting batch, now that a seal has overwritten the doubtful frame."""
        if error is None:
            assert self._writer.is_prepared, "a write callback cannot raise StorageFull"
            self.submit(*held)
        else:
            *_, on_done = held
            on_done(error)

    def _is_next_made(self) -> bool:
        """Return whether the next segment exists, creating it now if it was not preallocated.

        If that is not possible at the moment, `LogMaintenance` keeps trying.
        """
        if self._writer.is_prepared:
            return True
        try:
            return self.prepare_ahead(is_needed=True)
        except NotBegun:
            return False

    # ------------------------------------------------------------ segments

    def adopt(self, preparation: SegmentPlan, error: BaseException | None = None) -> None:
        """Accept the segment that `carry_out` created, or handle its error.

        After a lack of space the log continues in its current segment, unless a batch is waiting
        for the new one: then the log fails. After a lack of descriptors the batch waits for a
        retry.
        """
        if error is None:
            error = self._note_segment(preparation)
        else:
            self._writer.abandon(preparation)
            if isinstance(error, NotBegun) and self.failed is None:
                return
        held, self._held = self._held, None
        if error is not None and (held is not None or not isinstance(error, StorageFull)):
            self.fail(error)
        if held is None:
            return
        if self.failed is not None:
            *_, on_done = held
            on_done(self.failed)
        else:
            self.submit(*held)

    def _note_segment(self, preparation: SegmentPlan) -> BaseException | None:
        """Record a segment in the superblock before its first use. Return the error, if any.

        This entry lets the next open detect that the segment's file was deleted.
        """
        number = preparation.header.number
        self._writer.adopt(preparation)
        if self.failed is None:
            try:
                self.save_superblock(msgspec.structs.replace(self.superblock, segment_max=number))
            except BaseException as error:
                return error  # save_superblock has failed the log
        return self.failed

    def prepare_ahead(self, *, is_needed: bool = False) -> bool:
        """Create the next segment synchronously if it is due. Return whether one was created."""
        preparation = self.plan_ahead(is_needed=is_needed)
        if preparation is None:
            return False
        try:
            self.carry_out(preparation)
        except BaseException as error:
            self.adopt(preparation, error)
            raise
        self.adopt(preparation)
        if self.failed is not None:
            raise self.failed
        return True

    def trim(
        self, before_op: int, checkpoint: Checkpoint | None = None, *, kept_bytes: int = 0
    ) -> int:
        """Recycle the segments that hold only batches below `before_op`. Return how many.

        The newest `kept_bytes` of the log are kept regardless. The new base, and the checkpoint
        that allows it, are saved before any file is renamed.
        """
        self._check_running()
        superblock = self.superblock
        if checkpoint is not None:
            superblock = msgspec.structs.replace(superblock, checkpoint=checkpoint)
        trim = self._writer.plan_trim(before_op, kept_bytes, superblock.halfway)
        if trim is None:
            return 0
        assert trim.base.op <= superblock.checkpoint.op, "the base never passes the checkpoint"
        self.save_superblock(msgspec.structs.replace(superblock, base=trim.base))
        try:
            for header in trim.headers:
                retire_segment(self._device, header.number)
        except BaseException as error:
            self.fail(error)
            raise
        self._writer.trim(trim)
        return len(trim.headers)

    @property
    def begin(self) -> LogBase:
        """The start of the part of the log that this process knows."""
        return self._writer.starts[0].base

    def settle(self, op: int, batch_hash: bytes) -> None:
        """Record that the run store durably covers the log up to a batch, and trim it (RS-5).

        The next open skips the segments that are covered (RS-12).
        """
        self._check_running()
        before_op = min(op, self._released_op(op)) + 1
        covered = self._writer.plan_trim(before_op)
        # A full trim gives up the newest log too, once a fresh segment can be its base (S-26).
        keeps_none = covered is not None and 0 < self._writer.fresh_from <= covered.base.segment
        if covered is None or (covered.base == self.superblock.resume and not keeps_none):
            return
        self.save_superblock(self.superblock.settled(covered.base, Checkpoint(op, batch_hash)))
        self.trim(before_op, kept_bytes=0 if keeps_none else self._kept_bytes)

    def _released_op(self, stored_op: int) -> int:
        """Return the last batch that is archived, or that is too old to be kept for that (AR-4)."""
        hold = self.archive_hold
        if not hold.bytes_max or hold.op >= stored_op:
            return stored_op
        length_bytes = sum(start.header.size_bytes for start in self._writer.starts)
        allowance_bytes = hold.allowance_bytes(length_bytes, self._device.free_bytes())
        beyond = self._writer.plan_trim(stored_op + 1, allowance_bytes)
        return max(hold.op, 0 if beyond is None else beyond.base.op)

    # ------------------------------------------------------------ reading and the superblock

    def read(self, from_op: int, bytes_max: int) -> list[Batch]:
        """Return durable batches from `from_op` on: up to `bytes_max`, but at least one.

        Returns an empty list if there is none yet. Raises `LogTrimmed` below the log's base,
        OSError if the disk cannot be read now, and `AcknowledgedDataLost` if it returns wrong data.
        None of these stops the log, because its writes do not depend on reads.
        """
        durable_op = self._writer.durable_op
        if from_op > durable_op:
            return []
        mark = self._writer.index.find(from_op)
        if mark is None:
            raise LogTrimmed(f"batch {from_op} is before the log's base")
        return read_batches(
            self._device.read,
            self._writer.starts,
            mark,
            self.superblock,
            from_op=from_op,
            to_op=durable_op,
            bytes_max=bytes_max,
        )

    def save_superblock(self, superblock: Superblock) -> None:
        """Save the superblock. Return once enough copies have been read back correctly."""
        self._check_running()
        before = self.superblock
        assert superblock.boot_count == before.boot_count
        assert superblock.seq_floor == before.seq_floor
        assert superblock.view >= max(before.view, superblock.log_view)
        try:
            self._stored = save_superblock(self._device, superblock, self._stored)
        except BaseException as error:
            self.fail(error)
            raise
        self._log_view = superblock.log_view


def _no_write(error: BaseException | None) -> None:
    raise AssertionError("a write completed that was never submitted")
