"""A model of one member's disk as the protocol sees it: promises, frames and crash outcomes.

The group level shows that the real log behaves like this model. A frame is intact, damaged with its
identity known, or unreadable at the end of the log. A bracket lands atomically, together with its
log view (I-3).
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum
from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.base.format_levels import OLDEST_LEVEL
from fusee.base.ids import BatchHash, Epoch, OpNumber, View
from fusee.log.batch import DATA, Batch
from fusee.log.superblock import BatchId, Checkpoint, MemberWatermark, UncertainOps
from fusee.vr.catch_up import fit_in_message
from fusee.vr.checkpoint.quorum_checkpoints import CheckpointState
from fusee.vr.messages import NOTHING, BodyState
from fusee.vr.ready import Duty, Install, Keep, ReadLog, Save, Stage, Write
from fusee.vr.reconfig.members import MemberTable
from fusee.vr.state import Limits, ProtocolTiming, ReplicaState, ReplicaStatus
from fusee.vr.tail import Entry, LogTail, entry_of
from sim.protocol.peer_numbers import member_table
from sim.protocol.store import MemberStore

if TYPE_CHECKING:
    from random import Random

MS = 1_000_000
GROUP = b"the group we try"
TIMING = ProtocolTiming(
    heartbeat_ns=10 * MS, silence_ns=50 * MS, quorum_ns=33 * MS, retry_ns=10 * MS
)


class Condition(Enum):
    """What can be read of a frame."""

    WHOLE = "whole"
    DAMAGED = "damaged"
    """Its identity is known: its header is whole, or a later frame names it."""
    UNREADABLE = "unreadable"
    """Nothing is known. Only the last frame can be so: behind it lies nothing whole."""
    GONE = "gone"
    """Let go of: a checkpoint holds it. Of a batch that never was here nothing is known."""


@dataclass(slots=True)
class Frame:
    """One batch on the disk."""

    batch: Batch
    condition: Condition = Condition.WHOLE
    is_late: bool = False
    """It was damaged since the log was opened: acks still tell of it."""


@dataclass(slots=True)
class MemberDisk:
    """The state that survives a crash. `log_view` and `vouch` are those of the superblock."""

    view: int = 0
    log_view: int = 0
    vouch: BatchId = NOTHING
    unknown: UncertainOps | None = None
    frames: list[Frame] = field(default_factory=list[Frame])
    bracket: tuple[int, BatchId] = (0, NOTHING)
    """View and start of the newest complete bracket."""
    staged: tuple[BatchId, list[Batch]] = (NOTHING, [])
    """What lies behind which batch in a bracket that is not closed."""
    incarnation: bytes = b""
    table: MemberTable = field(default_factory=MemberTable)
    home: int = 0
    """The slot that the directory was made for."""
    boots: int = 0
    lives: tuple[bytes, ...] = ()
    remembered: tuple[MemberWatermark, ...] = ()
    is_barred: bool = False
    checkpoint: Checkpoint = field(default_factory=Checkpoint)
    """What the superblock says of the run store."""
    before_op: int = 0
    """Op of the checkpoint that it named before that."""
    store: MemberStore = field(default_factory=MemberStore)

    def apply(self, duty: Duty) -> None:
        """Let one write be durable."""
        if isinstance(duty, Save):
            self.view = duty.view
            if duty.log_view >= self.log_view:
                # Else it was asked for before a checkpoint brought a later log (I-3).
                self.log_view, self.vouch = duty.log_view, duty.vouch
                self.unknown = duty.unknown
            self.remembered, self.is_barred = duty.remembered, duty.is_barred
            if duty.table.epoch > self.table.epoch:
                self.table = duty.table
        elif isinstance(duty, Write):
            op = duty.batches[0].op
            assert op <= len(self.frames) + 1, "a frame behind a gap"
            del self.frames[op - 1 :]
            self.frames += [Frame(batch) for batch in duty.batches]
        elif isinstance(duty, Stage):
            if duty.after == duty.base:
                self.staged = (duty.base, [])
            base, batches = self.staged
            assert duty.after == (_id(batches[-1]) if batches else base), "staged behind a gap"
            batches += duty.batches
        elif isinstance(duty, Install):
            self._install(duty)
        elif isinstance(duty, Keep):
            if duty.is_fetched:
                # While this was written the old store may have come as far; the log has the rest.
                self.store.install(duty.checkpoint, self.checkpoint.op)
                self._uncover(duty.checkpoint.op)
            if duty.checkpoint.op != self.checkpoint.op:
                self.before_op = min(self.checkpoint.op, duty.checkpoint.op)
            self.checkpoint = duty.checkpoint
            if not duty.is_awaited:
                self.trim(duty.floor_op)
        else:
            self._rewrite(duty.batch)

    def _uncover(self, stored_op: int) -> None:
        """Count as rotted only now what a damaged store had, and its older replacement lacks."""
        for frame in self.frames[stored_op : self.checkpoint.op]:
            frame.is_late = frame.condition is Condition.DAMAGED

    def trim(self, op: int) -> None:
        """Let the log begin behind an op."""
        for frame in self.frames[:op]:
            frame.condition = Condition.GONE

    def has_trimmed(self, op: int) -> bool:
        """Whether the log takes no room for what lies up to an op."""
        return self.base_op >= op

    def id_at(self, op: int) -> BatchId:
        """Return which batch lies, or lay, at an op."""
        return _id(self.frames[op - 1].batch) if op else NOTHING

    def names(self, batch: BatchId) -> bool:
        """Whether a batch lies, or lay, in this log, in whatever condition."""
        return batch.op <= len(self.frames) and self.id_at(batch.op) == batch

    def doubts(self, op: int) -> bool:
        """Whether the superblock says that the log may have held an op (S-11)."""
        return self.unknown is not None and self.unknown.op <= op <= self.unknown.last_op

    @property
    def log_view_in_force(self) -> int:
        """A bracket that is complete brings its log view, before the superblock does (I-3)."""
        view = self.bracket[0]
        return view if self.log_view < view <= self.view else self.log_view

    @property
    def base_op(self) -> int:
        """The log begins behind this op."""
        kept = (op for op, frame in enumerate(self.frames) if frame.condition is not Condition.GONE)
        return next(kept, len(self.frames))

    def _install(self, install: Install) -> None:
        checkpoint = install.checkpoint
        if checkpoint is not None:
            self._begin_at(checkpoint)
            self.store.install(checkpoint, self.store.applied.op)
            if install.view > self.log_view or install.head.op >= self._doubt_op:
                self.unknown = None
            self.log_view, self.vouch = install.view, install.start
        batches = list(install.batches)
        if install.staged != install.base:
            base, staged = self.staged
            assert (base, _id(staged[-1])) == (install.base, install.staged), "nothing such staged"
            batches = staged + batches
        del self.frames[install.base.op :]
        self.frames += [Frame(batch) for batch in batches]
        self.bracket = (install.view, install.start)

    def _begin_at(self, checkpoint: Checkpoint) -> None:
        """Let the log begin behind a checkpoint. What it held may be of a view that was dropped."""
        self.frames = [Frame(_unseen(op)) for op in range(1, checkpoint.op)]
        self.frames.append(Frame(_unseen(checkpoint.op, checkpoint.hash)))
        self.checkpoint = checkpoint
        MemberDisk.trim(self, checkpoint.op)

    @property
    def _doubt_op(self) -> int:
        return self.unknown.last_op if self.unknown is not None else 0

    def read(self, asked: ReadLog) -> list[Batch]:
        """Return what can be read of what a member asked for."""
        if asked.after is None:
            found = ((wanted, self.whole(wanted.op)) for wanted in asked.wanted)
            return [batch for wanted, batch in found if batch and batch.hash == wanted.hash]
        after = asked.after
        if not self.names(after):
            return []
        return fit_in_message(
            self.whole(op) for op in range(asked.after.op + 1, asked.until_op + 1)
        )

    def whole(self, op: int) -> Batch | None:
        """Return a batch that can be read."""
        frame = self.frames[op - 1] if 0 < op <= len(self.frames) else None
        return frame.batch if frame is not None and frame.condition is Condition.WHOLE else None

    def _rewrite(self, batch: Batch) -> None:
        if batch.op <= len(self.frames):
            frame = self.frames[batch.op - 1]
            if frame.batch.hash == batch.hash and frame.condition is not Condition.GONE:
                frame.condition = Condition.WHOLE

    def land(self, duty: Duty, random: Random, may_be_garbage: bool) -> None:
        """Let a write that was cut off by a crash land, or not, or as garbage."""
        if random.random() < 0.5:
            self.apply(duty)
        elif isinstance(duty, Write) and may_be_garbage:
            self.apply(duty)
            self.frames[-1].condition = Condition.UNREADABLE
        elif isinstance(duty, Write) and len(duty.batches) > 1:
            self.apply(beginning_of(duty, random.randrange(1, len(duty.batches))))

    def boot(self, life: bytes = b"") -> None:
        """What an opening makes durable before the replica begins.

        A bracket that is complete is in force (I-3), and a doubt about the end is noted before
        anything overwrites it (S-11).
        """
        for frame in self.frames:
            frame.is_late = False
        self.boots += 1
        self.lives = (*self.lives, life)
        self.staged = (NOTHING, [])
        self.checkpoint = max(self.checkpoint, self.store.applied, key=lambda known: known.op)
        if self.log_view < self.log_view_in_force:
            (self.log_view, self.vouch), self.unknown = self.bracket, None
        last = len(self.frames)
        if last and self.frames[-1].condition is Condition.UNREADABLE:
            while self.frames and self.frames[-1].condition is Condition.UNREADABLE:
                self.frames.pop()
            self.doubt(len(self.frames) + 1, last)
            if last == self.checkpoint.op:
                # The superblock knows which batch that was: the log begins behind it.
                self._begin_at(self.checkpoint)
                self.doubt(last + 1, last + 1)
        elif self.unknown is not None and last >= self.unknown.last_op:
            self.unknown = None

    def doubt(self, op: int, last_op: int) -> None:
        """Be in doubt about some ops, and about later ones that were in doubt before (S-20)."""
        last_op = max(last_op, self._doubt_op)
        self.unknown = UncertainOps(op, self.log_view, last_op if last_op > op else 0)

    def rot(self, op: int) -> None:
        """Let the body of a batch be unreadable, its identity known."""
        self.frames[op - 1].condition = Condition.DAMAGED

    def rot_late(self, op: int) -> None:
        """Let a batch rot while its member is up."""
        self.rot(op)
        self.frames[op - 1].is_late = True

    def scrub_from(self, from_op: int) -> tuple[int, BatchId | None]:
        """See whether everything that no checkpoint holds can be read."""
        first_op = max(from_op, self.base_op + 1, self.checkpoint.op + 1)
        for op in range(first_op, len(self.frames) + 1):
            if self.whole(op) is None:
                return op, self.id_at(op)
        return 0, None

    def rot_end(self, count: int = 1) -> None:
        """Let nothing of the last frames be readable."""
        for frame in self.frames[-count:]:
            frame.condition = Condition.UNREADABLE

    def tail(self) -> LogTail:
        """Return the log as a scan finds it. What a checkpoint covers is not missed."""
        first, covered_op = self.base_op, self.checkpoint.op
        for op in range(first + 1, covered_op + 1):
            if self.frames[op - 1].condition is Condition.DAMAGED:
                first = op
        return LogTail(self.id_at(first), [_entry(frame) for frame in self.frames[first:]])

    def found(self, slot: int, members: int) -> None:
        """Let a new disk be that of a member of a new group."""
        if not self.table.members:
            self.table = MemberTable(1, member_table(members), format_level=OLDEST_LEVEL)
            self.incarnation, self.home = self.table.members[slot].incarnation, slot

    def replica_state(self, slot: int, members: int, limits: Limits) -> ReplicaState:
        """Return the state in which the member's replica begins after `boot`."""
        tail = self.tail()
        head = tail.get(tail.head_op)
        durable_op = OpNumber(tail.first_not_durable(tail.base.op) - 1)
        commit_op = max(tail.base.op, self.checkpoint.op)
        for entry in tail.after(tail.base.op):
            if entry.batch is not None:
                commit_op = max(commit_op, entry.batch.commit_op)
        self.found(slot, members)
        unknown, table = self.unknown, self.table
        slot = table.place_of(self.incarnation, self.home)
        return ReplicaState(
            group_id=GROUP,
            slot=slot,
            member_count=len(table.members),
            epoch=Epoch(table.epoch),
            incarnation=self.incarnation,
            table=table,
            boot=self.boots,
            lives=self.lives,
            remembered={row.incarnation: row for row in self.remembered},
            view=View(self.view),
            log_view=View(self.log_view),
            status=ReplicaStatus.RECOVERING,
            head_op=OpNumber(tail.head_op),
            head_hash=BatchHash(tail.head.hash),
            head_ts_us=max(self.checkpoint.ts_us, head.batch.ts_us if head and head.batch else 0),
            checkpoints=CheckpointState.recovered(self.checkpoint, self.base_op),
            commit_op=OpNumber(commit_op),
            durable={slot: durable_op},
            saved_view=self.view,
            saved_log_view=self.log_view,
            vouch=self.vouch,
            unknown=unknown,
            unknown_op_max=unknown.last_op if unknown else 0,
            tail=tail,
            timing=TIMING,
            limits=limits,
        )

    def holds(self, batch: BatchId) -> bool:
        """Whether everything up to a batch is whole on this disk, and it is that batch."""
        if batch.op > len(self.frames):
            return False
        covered_op = min(batch.op, self.checkpoint.op)
        missed = self.frames[covered_op : batch.op]
        whole = all(frame.condition is Condition.WHOLE or frame.is_late for frame in missed)
        return whole and (not batch.op or self.frames[batch.op - 1].batch.hash == batch.hash)


def beginning_of(write: Write, count: int) -> Write:
    """Return what is left of a write of which only so many batches have landed whole."""
    return replace(write, batches=write.batches[:count])


def _unseen(op: int, known: bytes = b"") -> Batch:
    """Return what stands for a batch that never was on this disk."""
    return Batch(OpNumber(op), 0, 0, b"", BatchHash(known), 0, 0, DATA, 0, GROUP, b"")


def _id(batch: Batch) -> BatchId:
    return BatchId(batch.op, batch.hash)


def _entry(frame: Frame) -> Entry:
    if frame.condition is Condition.WHOLE:
        return entry_of(frame.batch, BodyState.DURABLE)
    batch = frame.batch
    return Entry(batch.op, batch.hash, batch.prev, BodyState.DAMAGED, None)
