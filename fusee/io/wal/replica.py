"""The log of a replica in a group: carries out the replica's disk operations ("duties").

    submit(duty) ── queue ── one after another ── frames ── Submitter ── on_done

Use it on the node's thread. Duties take effect in the order of submission, with one write in flight
at a time. The frames of a bracket share writes. After an error, nothing more becomes durable (S-8).
A single batch for an idle log, which is the normal case, bypasses the queue.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Sequence
from enum import Enum, auto
from functools import partial
from typing import NamedTuple

import msgspec

from fusee.base.errors import StorageFull
from fusee.io.wal.files import copy_writes, read_copies, superblock_writes
from fusee.io.wal.log_base import WriteAheadLog
from fusee.io.wal.planned_read import plan_read
from fusee.log import superblock as sb
from fusee.log.bracket import BracketNote, bracket_gen
from fusee.log.content import Bracket, FramePosition, LogContent
from fusee.log.device import Device, NotBegun, Submitter
from fusee.log.lookup import BatchReader, scrub_piece
from fusee.log.replica_writer import (
    NewFrame,
    ReplicaWriter,
    batch_frame,
    begin_frame,
    commit_frame,
    seal_frame,
)
from fusee.log.retained_length import GO_AT_ONCE_MAX, first_held, first_kept
from fusee.log.start_points import enter_segment
from fusee.log.superblock import BatchId, Checkpoint, LogBase, Role, Superblock, SuperblockVersion
from fusee.vr.log_write import identity_of
from fusee.vr.ready import Duty, Install, Keep, ReadLog, Rewrite, Save, Stage, Write
lazy from fusee.log.batch import Batch
lazy from fusee.log.segment import SegmentHeader
lazy from fusee.log.segment_writer import SegmentPlan
lazy from fusee.vr.reconfig.members import MemberTable

type Done = Callable[[BaseException | None], None]
type Steps = Generator[tuple[str, int, memoryview] | None]
"""Yields writes, each of which must be durable before the next. None waits for a segment."""


class DurableLog(NamedTuple):
    """A log between two duties. Later writes change none of the frames that it has."""

    superblock: Superblock
    headers: list[SegmentHeader]
    """The size of the last one is cut to the end of the last frame."""
    head: BatchId


class _Step(Enum):
    END = auto()
    """The duty has no more writes."""


class QueuedLog(WriteAheadLog[ReplicaWriter]):
    """Runs duties in order, one write at a time. After an error, none completes (S-8)."""

    def __init__(
        self, device: Device, submitter: Submitter, writer: ReplicaWriter, stored: SuperblockVersion
    ) -> None:
        super().__init__(device, submitter, writer, stored)
        self._waiting: deque[tuple[Steps, Done]] = deque()
        """The duty in progress, followed by the queued ones."""
        self._is_writing = False
        self._is_running_queue = False

    @property
    def busy(self) -> bool:
        """Whether a duty is in progress."""
        return self._is_writing or bool(self._waiting)

    def _add(self, steps: Steps, on_done: Done) -> None:
        self._check_running()
        self._waiting.append((steps, on_done))
        self._run_queue()

    def _run_queue(self) -> None:
        """Run queued duties until a write is in flight or the next segment is needed."""
        if self._is_running_queue or self._is_writing:
            return
        self._is_running_queue = True
        try:
            while self._waiting and self.failed is None and not self._is_writing:
                steps, on_done = self._waiting[0]
                try:
                    write = next(steps, _Step.END)
                except Exception as error:
                    self.fail(error)
                    break
                if write is None:
                    break
                if write is _Step.END:
                    self._waiting.popleft()
                    on_done(None)
                else:
                    self._is_writing = True
                    self._submitter.submit(*write, self._written)
        finally:
            # This also runs after an interrupt, which the submitter reports and then raises.
            self._is_running_queue = False
            if self.failed is not None:
                self._fail_queued(self.failed)

    def _written(self, error: BaseException | None) -> None:
        self._is_writing = False
        if error is not None:
            self.fail(error)
        self._run_queue()

    def _fail_queued(self, cause: BaseException) -> None:
        """Fail all queued duties. Their writes may or may not be durable."""
        waiting, self._waiting = self._waiting, deque()
        for _, on_done in waiting:
            on_done(cause)


def _ignore_result(_: BaseException | None) -> None:
    """Ignore the result of an internal write. If it failed, the log has already stopped."""


class ReplicaLog(QueuedLog):
    """Implements `fusee.node.storage.GroupStorage`. Create it with `open_replica_log`."""

    def __init__(
        self,
        device: Device,
        submitter: Submitter,
        writer: ReplicaWriter,
        stored: SuperblockVersion,
        content: LogContent,
        headers: Sequence[SegmentHeader],
    ) -> None:
        super().__init__(device, submitter, writer, stored)
        self._content = content
        self._headers = {header.number: header for header in headers}
        self.rewritten = 0
        """How many damaged batches were written again."""

    # ------------------------------------------------------------ GroupStorage

    @property
    def head(self) -> BatchId:
        """The identity of the last durable batch, even if that batch is damaged."""
        return self._content.log.head

    def submit(self, duty: Duty, on_done: Done) -> None:
        """Make a duty durable; see `GroupStorage`. Raises `EngineStopped` after a failure."""
        if not (isinstance(duty, Write) and self._append_at_once(duty.batches, on_done)):
            self._add(self._carry_out(duty), on_done)

    @property
    def wants_seal(self) -> bool:
        """Whether something is durable that no later frame witnesses yet (S-7)."""
        return not self.busy and not self._writer.is_sealed

    def submit_seal(self, on_done: Done) -> None:
        """Write a seal, which proves that all earlier frames were durable."""
        self._add(self._seal(), on_done)

    def plan_read(self, asked: ReadLog) -> Callable[[], list[Batch]]:
        """See `GroupStorage.plan_read`."""
        return plan_read(self._device, self._headers, self._content.log, asked)

    def batches(self, from_op: int, until_op: int, bytes_max: int) -> list[Batch]:
        """Return durable batches for the local engine, at least one if the first is readable.

        The result stops before a damaged batch, which the replica must repair first (H-2, H-5).
        """
        lookup = self._lookup()
        found: list[Batch] = []
        size_bytes = 0
        for op in range(from_op, min(until_op, self.head.op) + 1):
            batch = lookup.batch_if_available(op)
            if batch is None:
                break
            size_bytes += len(batch.data)
            if found and size_bytes > bytes_max:
                break
            found.append(batch)
        return found

    def scrub_from(self, from_op: int) -> tuple[int, BatchId | None]:
        """Scrub a part of the log after the local checkpoint. See `GroupStorage`."""
        held_op = max(self._content.log.base.op, self.superblock.checkpoint.op)
        return scrub_piece(self._lookup, self._content.log, max(from_op, held_op + 1))

    def _lookup(self) -> BatchReader:
        return BatchReader(self._device.read, self._headers, self._content.log)

    # ------------------------------------------------------------ for the trial open

    def describe(self, then: Callable[[DurableLog], object]) -> None:
        """Call `then` once the duties submitted so far are durable, unless one fails."""

        def steps() -> Steps:
            *full, last = (self._headers[n] for n in sorted(self._headers) if n <= self.segment)
            last = msgspec.structs.replace(last, size_bytes=self._writer.offset)
            then(DurableLog(self.superblock, [*full, last], self.head))
            yield from ()

        self._add(steps(), _ignore_result)

    def repair_superblock(self, then: Callable[[int, int], object]) -> None:
        """Rewrite the bad copies (H-14). `then` gets how many were bad, and how many are good now.

        An update would begin with a good copy, and a crash could then leave no two that agree.
        """

        def steps() -> Steps:
            device, stored, good = self._device, self._stored, sb.COPY_COUNT
            if bad := sb.repair_order(read_copies(device), stored):
                good = yield from _to_superblock(copy_writes(device, stored, bad))
            then(len(bad), good)

        self._add(steps(), _ignore_result)

    # ------------------------------------------------------------ the normal case

    def _append_at_once(self, batches: Sequence[Batch], on_done: Done) -> bool:
        """Write one batch without queueing it, if the log is idle and the segment has room.

        Return whether the write has begun.
        """
        if len(batches) > 1 or self._waiting or self._is_writing or self.failed is not None:
            return False
        batch, content, writer = batches[0], self._content, self._writer
        frame = batch_frame(batch, content.log_gen, self._stored.superblock.log_view)
        offset = writer.offset
        if offset + frame.size_bytes > writer.size_bytes:
            return False
        assert content.log.head == BatchId(batch.op - 1, batch.prev), "not the next batch"
        buffer = self._device.buffer(frame.size_bytes)
        place = writer.encode_frame(buffer, frame, batch.op - 1)
        if offset < writer.due_offset <= writer.offset:
            self.on_segment_due()
        self._is_writing = True
        appended = partial(self._appended, BatchId(batch.op, batch.hash), place, on_done)
        self._submitter.submit(writer.file, offset, buffer, appended)
        return True

    def _appended(
        self, batch: BatchId, place: FramePosition, on_done: Done, error: BaseException | None
    ) -> None:
        self._is_writing = False
        if error is not None:
            self.fail(error)
        if self.failed is None:
            self._content.log.append(batch, place)
        on_done(self.failed)
        if self._waiting:
            self._run_queue()

    # ------------------------------------------------------------ duties

    def _carry_out(self, duty: Duty) -> Steps:
        match duty:
            case Save():
                return self._save_views(duty)
            case Write():
                return self._write(duty.batches)
            case Stage():
                return self._stage(duty)
            case Install():
                return self._install(duty)
            case Rewrite():
                return self._rewrite(duty.batch)
            case Keep():
                return self._keep(duty)

    def _save_views(self, duty: Save) -> Steps:
        log_view, vouch, unknown = duty.log_view, duty.vouch, duty.unknown
        content = self._content
        if content.view > log_view:
            # A bracket became durable after this duty was issued. The log and its log view must
            # change together (I-3, S-16).
            log_view, vouch, unknown = content.view, content.start, None
        superblock = msgspec.structs.replace(
            self.superblock,
            view=duty.view,
            log_view=log_view,
            vouch=vouch,
            unknown=unknown,
            log_gen=content.log_gen,
            remembered=duty.remembered,
            role=Role.BARRED if duty.is_barred else self.superblock.role,
        )
        if duty.table.epoch > superblock.epoch:
            superblock = _in_epoch(superblock, duty.table)
        yield from self._save(superblock)

    def _save(self, superblock: Superblock) -> Steps:
        before = self.superblock
        assert superblock.view >= before.view, "the saved view must not decrease (J3)"
        assert superblock.log_view >= before.log_view, "the saved log view must not decrease (J3)"
        writes = superblock_writes(self._device, superblock, self._stored)
        self._stored = yield from _to_superblock(writes)

    def _write(self, batches: Sequence[Batch]) -> Steps:
        content, first = self._content, batches[0]
        assert content.log.head == BatchId(first.op - 1, first.prev), "not the next batch"
        view = self.superblock.log_view
        places: list[FramePosition] = []
        yield from self._write_frames(
            [batch_frame(b, content.log_gen, view) for b in batches], places
        )
        for batch, place in zip(batches, places, strict=True):
            content.log.append(identity_of(batch), place)

    def _seal(self) -> Steps:
        yield from self._write_frames([self._new_seal()], [])

    def _new_seal(self) -> NewFrame:
        return seal_frame(self.head, self._content.log_gen, self.superblock.log_view)

    def _rewrite(self, batch: Batch) -> Steps:
        """Append a new copy of a damaged batch. Durable frames are never overwritten (B-4).

        A seal follows, because the copy does not record the log's head.
        """
        content = self._content
        if content.log.damaged.get(batch.op) not in (batch.hash, b""):
            return
        places: list[FramePosition] = []
        frame = batch_frame(batch, content.log_gen, self.superblock.log_view)
        yield from self._write_frames([frame, self._new_seal()], places)
        content.log.repair(identity_of(batch), places[0])
        content.log.name(BatchId(batch.op - 1, batch.prev))
        self.rewritten += 1

    def _stage(self, duty: Stage) -> Steps:
        view = self.superblock.view
        frames = (yield from self._begin(duty.base, view)) if duty.after == duty.base else []
        yield from self._write_bracket(frames, duty.after, duty.batches, view)

    def _install(self, duty: Install) -> Steps:
        content = self._content
        is_whole = duty.staged == duty.base
        frames = (yield from self._begin(duty.base, duty.view)) if is_whole else []
        bracket = content.bracket
        assert bracket is not None, "no bracket is staged"
        assert bracket.stretch.base == duty.base, "the staged bracket has another base"
        bracket.view, bracket.start = duty.view, duty.start
        if duty.checkpoint is not None:
            yield from self._write_bracket(frames, duty.staged, duty.batches, duty.view)
            yield from self._restart_at_checkpoint(duty, duty.checkpoint)
            return
        note = BracketNote(duty.base, duty.head, duty.start, content.log_gen)
        commit = commit_frame(note, bracket.log_gen, duty.view)
        yield from self._write_bracket(frames, duty.staged, duty.batches, duty.view, commit)
        content.adopt(bracket)

    def _restart_at_checkpoint(self, duty: Install, checkpoint: Checkpoint) -> Steps:
        """Restart the log at a checkpoint, in one write of the superblock (C-3, C-6).

        This bracket has no commit frame. It takes effect only when the superblock points to it.
        """
        content, before = self._content, self.superblock
        unknown = before.unknown
        if duty.view > before.log_view or (unknown and unknown.last_op <= duty.head.op):
            unknown = None
        base = content.begin_at_bracket()
        superblock = msgspec.structs.replace(
            before,
            base=base,
            log_view=duty.view,
            vouch=duty.start,
            unknown=unknown,
            log_gen=content.log_gen,
            checkpoint=checkpoint,
            store_op=checkpoint.op,
            ts_us=max(before.ts_us, checkpoint.ts_us),
        )
        yield from self._save(superblock)
        self._retire(base)

    def _keep(self, duty: Keep) -> Steps:
        """Save a checkpoint, and advance the log's base so that older segments can be recycled."""
        content, checkpoint = self._content, duty.checkpoint
        superblock = msgspec.structs.replace(self.superblock, checkpoint=checkpoint)
        if duty.is_fetched:
            content.log.cover(checkpoint.op)
            superblock = msgspec.structs.replace(superblock, store_op=checkpoint.op)
        base = None
        if content.log_gen == superblock.log_gen:
            kept_bytes, free_bytes = self._writer.kept_bytes, self._device.free_bytes()
            first = first_kept(self._headers, kept_bytes, free_bytes, is_awaited=duty.is_awaited)
            if not duty.is_awaited:  # A full trim gives up the newest log too (S-26).
                oldest = min(self._headers)
                first = max(first, min(self._writer.fresh_from, oldest + GO_AT_ONCE_MAX))
            first = min(
                first, first_held(self.archive_hold, self._headers, content.starts, free_bytes)
            )
            base = content.trim(duty.floor_op, first)
        if base is not None:
            superblock = msgspec.structs.replace(superblock, base=base)
        yield from self._save(superblock)
        if base is not None:
            self._retire(base)

    def _retire(self, base: LogBase) -> None:
        """Turn the segments before the log's base into spares."""
        headers = [header for number, header in self._headers.items() if number < base.segment]
        for header in headers:
            name = self._writer.spare_for(header.number)
            self._device.rename(header.file, name)
            del self._headers[header.number]
            self._writer.retire(name, header)

    def _begin(
        self, base: BatchId, view: int
    ) -> Generator[tuple[str, int, memoryview] | None, None, list[NewFrame]]:
        """Begin a bracket. This voids any older bracket that was not closed."""
        content, writer = self._content, self._writer
        note = BracketNote(base, self.head, log_gen=content.log_gen)
        yield from self._make_room(begin_frame(note, 0, view))
        log_gen = bracket_gen(writer.next_seq)
        content.bracket = bracket = Bracket(log_gen, base, writer.header.number)
        after = writer.next_seq - 1, writer.prev_local
        place = writer.header.number, writer.offset
        bracket.begins_at = LogBase(*place, base.op, base.hash, *after, log_gen + 1)
        return [begin_frame(note, log_gen, view)]

    def _write_bracket(
        self,
        frames: list[NewFrame],
        after: BatchId,
        batches: Sequence[Batch],
        view: int,
        commit: NewFrame | None = None,
    ) -> Steps:
        bracket = self._content.bracket
        assert bracket is not None, "staged after a gap"
        assert bracket.stretch.head == after, "staged after a gap"
        first = len(frames)
        frames += [batch_frame(batch, bracket.log_gen, view) for batch in batches]
        if commit is not None:
            frames.append(commit)
        places: list[FramePosition] = []
        yield from self._write_frames(frames, places)
        for batch, place in zip(batches, places[first:], strict=False):
            bracket.stretch.append(identity_of(batch), place)

    # ------------------------------------------------------------ frames and segments

    def _write_frames(self, frames: list[NewFrame], places: list[FramePosition]) -> Steps:
        """Write frames, and append the position of each to `places`."""
        writer = self._writer
        while (start := len(places)) < len(frames):
            count, size_bytes = writer.take(frames, start)
            if not count:
                yield from self._make_room(frames[start])
                continue
            file, offset = writer.file, writer.offset
            buffer = self._device.buffer(size_bytes)
            places += writer.encode(buffer, frames[start : start + count])
            if offset < writer.due_offset <= writer.offset:
                self.on_segment_due()
            yield file, offset, buffer

    def _make_room(self, frame: NewFrame) -> Steps:
        """Move to the next segment if a frame does not fit into the current one."""
        writer = self._writer
        while not writer.has_room(frame.size_bytes):
            if not writer.is_prepared:
                if writer.is_preparing or not self._prepare_here():
                    writer.is_full = True
                    yield None
            else:
                yield from self._note_segment()
                writer.roll()
                self._headers[writer.header.number] = writer.header
                after = writer.next_seq - 1, writer.prev_local
                batch = BatchId(frame.op, frame.body_hash)
                segment, content = writer.header.number, self._content
                enter_segment(content, segment, after, frame.kind, batch, frame.log_gen, frame.body)

    def _prepare_here(self) -> bool:
        """Create the next segment synchronously. Return False if no descriptor is available."""
        preparation = self.plan_ahead(is_needed=True)
        assert preparation is not None
        try:
            self.carry_out(preparation)
        except NotBegun:
            self._writer.abandon(preparation)
            return False
        self._writer.adopt(preparation)
        return True

    def adopt(self, preparation: SegmentPlan, error: BaseException | None = None) -> None:
        """Accept the segment that `carry_out` created, or handle its error.

        After a lack of space or descriptors, the log continues in its current segment.
        """
        if error is None:
            self._writer.adopt(preparation)
            if self.failed is None:
                self._waiting.append((self._note_segment(), _ignore_result))
        else:
            self._writer.abandon(preparation)
            if not isinstance(error, NotBegun | StorageFull):
                self.fail(error)
        self._run_queue()

    def _note_segment(self) -> Steps:
        """Record the next segment in the superblock before its first use, to detect its loss."""
        superblock, number = self.superblock, self._writer.header.number + 1
        if self._writer.is_prepared and superblock.segment_max < number:
            yield from self._save(msgspec.structs.replace(superblock, segment_max=number))


def _to_superblock[T](
    writes: Generator[tuple[int, bytes], None, T],
) -> Generator[tuple[str, int, memoryview], None, T]:
    """Yield the writes of superblock copies as the steps of a duty, and return their result."""
    while True:
        try:
            offset, data = next(writes)
        except StopIteration as end:
            result: T = end.value
            return result
        yield sb.FILE, offset, memoryview(data)


def _in_epoch(superblock: Superblock, table: MemberTable) -> Superblock:
    """Return the superblock with a new member table."""
    there = {one.incarnation for one in table.members}
    is_member = superblock.incarnation in there
    dropped = tuple(one for one in superblock.members if one.incarnation not in there)
    own = () if superblock.own is None else (superblock.own,)
    return msgspec.structs.replace(
        superblock,
        slot=table.place_of(superblock.incarnation, 0) if is_member else superblock.slot,
        role=Role.VOTER if is_member else superblock.role,
        epoch=table.epoch,
        members=table.members,
        outside=dropped if is_member else own,
        epoch_start=table.start,
        epoch_view=table.view,
        format_level=table.format_level,
    )
