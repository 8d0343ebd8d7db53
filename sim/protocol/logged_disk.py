"""A member's disk with the real log on it, paired with the disk model.

Both perform every log operation. After a crash the real log recovers from its bytes, and the result
must be one that the model allows. From then on the two must agree on every batch, promise and
reply.
"""

from __future__ import annotations

from contextlib import suppress
from copy import copy, deepcopy
from typing import TYPE_CHECKING

from fusee.base.limits import BLOCK_SIZE, KIB, UNIT_SIZE
from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory, read_superblock
from fusee.io.wal.replica_open import open_replica_log
from fusee.log.retained_length import GO_AT_ONCE_MAX
from fusee.log.segment import SegmentSizes, choose_header, fill, segment_name, segment_number
from fusee.log.superblock import BatchId
from fusee.testing.world.device import PowerLost, SimDevice
from fusee.testing.world.disk import Disk
from fusee.vr.ready import Rewrite, Write
from sim.protocol.disk import GROUP, TIMING, Condition, Frame, MemberDisk, beginning_of
from sim.protocol.log_descriptions import held_by, said_by
from sim.protocol.peer_numbers import member_table
from sim.protocol.violation import Violation

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

    from fusee.io.wal.replica_open import OpenedReplicaLog
    from fusee.log.batch import Batch
    from fusee.vr.ready import Duty, ReadLog
    from fusee.vr.state import Limits, ReplicaState

SIZES = SegmentSizes(first_bytes=32 * KIB, next_bytes=64 * KIB, kept_bytes=0)
CALLS_MAX = 6
"""Power is lost within so many calls of a duty, if it makes as many."""


class InlineSubmitter:
    """A submitter that writes synchronously."""

    def __init__(self, device: SimDevice) -> None:
        self._device = device

    def submit(
        self,
        file: str,
        offset: int,
        data: memoryview,
        on_done: Callable[[BaseException | None], None],
    ) -> None:
        """Write durably, unless power is lost."""
        self._device.write(file, offset, data)
        on_done(None)


class LoggedDisk(MemberDisk):
    """The real and modelled disks of a member. `upkeep` sets how often maintenance runs."""

    def __init__(
        self,
        slot: int,
        members: int,
        kept: int,
        random: Random,
        *,
        upkeep: float = 0.1,
        platters: Disk | None = None,
    ) -> None:
        super().__init__()
        self._upkeep = upkeep
        self._kept = kept
        self._random = random
        self._said_op = 0
        self._is_damaged = False
        """Whether it ever had more damage than a scan is meant to bridge; see `RepairableDisk`."""
        self.littered_ops: set[int] = set()
        """Those that it came to doubt by old damage where its log ended, and by no new fault."""
        self._torn_op = 0
        """The op of a write that was cut off, until another batch is written over its remains."""
        self.platters = platters or Disk()
        if platters is None:
            new = new_member(BootstrapPoint(GROUP), member_table(members), slot)
            format_directory(SimDevice(self.platters), new, now_us=0)
        self._open(self.platters)
        superblock = self._opened.superblock
        self.view, self.log_view = superblock.view, superblock.log_view
        self.vouch, self.unknown = superblock.vouch, superblock.unknown
        head_op = self._log.head.op
        self.frames = [Frame(batch) for batch in self._log.batches(1, head_op, 1 << 30)]

    def _open(
        self,
        platters: Disk,
        crash: Random | None = None,
        life: bytes = b"",
        calls_max: int = CALLS_MAX,
    ) -> None:
        self._device = SimDevice(platters)
        if crash is not None:
            self._device.crash_after(crash.randrange(calls_max), crash)
        self._opened = open_replica_log(
            self._device,
            submitter=InlineSubmitter(self._device),
            sizes=SIZES,
            kept_batches=self._kept,
            life=life,
            stored=self.store.applied,
        )
        if self._opened.rebuilt_for and not self._is_damaged:
            raise Violation(f"a log that a scan should read is rebuilt: {self._opened.rebuilt_for}")
        self._log = self._opened.log
        self._device.no_more_faults()

    # ------------------------------------------------------------ duties

    def apply(self, duty: Duty) -> None:
        """Let both do it."""
        self._detect_damage(duty)
        super().apply(duty)
        self._listen()
        self._do(duty)
        self._follow()
        log, random = self._log, self._random
        if random.random() < self._upkeep and log.wants_seal:
            log.submit_seal(_sound)
        if random.random() < self._upkeep and (preparation := log.plan_ahead()) is not None:
            log.carry_out(preparation)
            log.adopt(preparation)

    def trim(self, op: int) -> None:
        """Only whole segments go: what is left tells the real log."""

    def has_trimmed(self, op: int) -> bool:
        """Whether the first file is the last with which the log can begin; few go at a time."""
        first = min(filter(None, map(segment_number, self.platters.names)))
        is_late = any(start.op < op for start in self._log._content.starts)
        return first == self._log.superblock.base.segment and (
            not is_late or first > GO_AT_ONCE_MAX
        )

    def _detect_damage(self, duty: Duty) -> None:
        """Let the real log know if a batch that comes to be mended has rotted anew meanwhile.

        It writes again only what it knows to be damaged, and would find that with its next look.
        """
        if isinstance(duty, Rewrite):
            batch, log = duty.batch, self._log._content.log
            if log.place_of(batch.op) is not None and self.whole(batch.op) is None:
                log.lose(self.id_at(batch.op))

    def _follow(self) -> None:
        """Let the model's log begin where the real one does."""
        super().trim(self._log._content.log.base.op)

    def _listen(self) -> None:
        """Note up to where batches of the log in force have said that all is decided."""
        said = (frame.batch.commit_op for frame in self.frames)
        self._said_op = max([self._said_op, self.store.applied.op, *said])

    def _do(self, duty: Duty) -> None:
        done: list[BaseException | None] = []
        self._log.submit(duty, done.append)
        if isinstance(duty, Write):
            self._torn_op = 0
        if done != [None]:
            raise Violation(f"the log answers {done} to a {type(duty).__name__}")

    def read(self, asked: ReadLog) -> list[Batch]:
        """Let both answer the same."""
        expected, found = super().read(asked), self._log.plan_read(asked)()
        if expected != found:
            raise Violation(
                f"asked for {asked}, the log returns {[batch.op for batch in found]} and not"
                f" {[batch.op for batch in expected]}"
            )
        return found

    def scrub_from(self, from_op: int) -> tuple[int, BatchId | None]:
        """Let both find the same damage. The real log names the last one of several in a row."""
        expected, found = super().scrub_from(from_op), self._log.scrub_from(from_op)
        while found[1] is None and found[0] > from_op:  # The real log is read piece by piece.
            from_op = found[0]
            found = self._log.scrub_from(from_op)
        if found[0] != expected[0]:
            raise Violation(f"the log finds {found} damaged, and not {expected}")
        return found

    # ------------------------------------------------------------ crashes

    def land(self, duty: Duty, random: Random, may_be_garbage: bool) -> None:
        """Lose power in one of the calls that a duty makes, or right after it."""
        self.land_within(duty, random.randrange(CALLS_MAX), random, may_be_garbage=may_be_garbage)

    def land_within(
        self, duty: Duty, calls: int, random: Random, *, may_be_garbage: bool = False
    ) -> None:
        """Lose power after so many calls, if the duty makes more."""
        device = self._device
        if device.is_off:
            return
        self._detect_damage(duty)
        device.garbage = 1.0 if may_be_garbage and isinstance(duty, Write) else 0.0
        device.crash_after(calls, random)
        try:
            self._do(duty)
        except PowerLost:
            self._take(self._possible(duty, is_garbage=device.garbage > 0))
            if isinstance(duty, Write):
                self._torn_op = len(self.frames) + 1
        else:
            device.no_more_faults()
            super().apply(duty)
            self._follow()

    def _possible(self, duty: Duty, *, is_garbage: bool) -> list[MemberDisk]:
        """Return what the model allows after a duty that was cut off."""
        done = self._copy()
        done.apply(duty)
        possible = [self._copy(), done]
        for count in range(1, len(duty.batches) if isinstance(duty, Write) else 0):
            part = self._copy()
            part.apply(beginning_of(duty, count))
            possible.append(part)
        if is_garbage:
            for condition in (Condition.DAMAGED, Condition.UNREADABLE):
                rotten = self._copy()
                rotten.apply(duty)
                rotten.frames[-1].condition = condition
                possible.append(rotten)
        return possible

    def _copy(self) -> MemberDisk:
        frames = [Frame(frame.batch, frame.condition) for frame in self.frames]
        base, staged = self.staged
        return _Copy(
            self.view,
            self.log_view,
            self.vouch,
            self.unknown,
            frames,
            self.bracket,
            (base, [*staged]),
            checkpoint=self.checkpoint,
            store=deepcopy(self.store),
        )

    def _take(self, possible: list[MemberDisk]) -> None:
        """Let the model be what the bytes say, if it is possible."""
        litter = _litter(self.platters)
        self._open(self.platters.clone())
        found = said_by(self._opened)
        self._device.power_off()
        for disk in possible:
            booted = LoggedDisk._copy(disk)  # type: ignore[arg-type]
            booted.boot()
            if self._agrees(booted, found, litter):
                self.view, self.log_view, self.vouch = disk.view, disk.log_view, disk.vouch
                self.unknown, self.frames = disk.unknown, disk.frames
                self.bracket, self.staged = disk.bracket, disk.staged
                self.checkpoint, self.store = disk.checkpoint, disk.store
                return
        allowed = "\n".join(held_by(disk, self._opened.superblock.base.op) for disk in possible)
        raise Violation(f"after a crash the log says\n{found}, and may say\n{allowed}")

    # ------------------------------------------------------------ the next life

    def clone(self, random: Random) -> LoggedDisk:
        """Return both disks as they are now, to be booted: what it changes is its own."""
        other, model = copy(self), self._copy()
        other.frames, other.store = model.frames, model.store
        other.platters, other._random, other.littered_ops = self.platters.clone(), random, set()
        return other

    def boot(self, life: bytes = b"") -> None:
        """Let both begin anew; power may be lost while the real one does."""
        self._listen()
        super().boot(life)
        litter = _litter(self.platters)
        if self._random.random() < 2 * self._upkeep:
            with suppress(PowerLost):
                self._open(self.platters, self._random)
        self._open(self.platters, life=life)
        found = said_by(self._opened)
        if not self._agrees(self, found, litter):
            should = held_by(self, self._opened.superblock.base.op)
            raise Violation(f"opened, the log says\n{found}, and should say\n{should}")
        self._follow()

    def _agrees(self, booted: MemberDisk, found: str, litter: set[tuple[str, int]]) -> bool:
        """Whether a modelled disk says the same as the log; `litter` may cost it a doubt a block.

        Where the log ends now there may be what a write left that was cut off long ago, or
        damage of a segment that was let go of, whose file is this one (S-9).
        """
        base_op, end = self._opened.superblock.base.op, self._opened.end.place
        # An opening that was cut off may have covered it already.
        places = {(end.file, end.offset), (end.file, end.offset - BLOCK_SIZE)}
        doubt, op = self._opened.superblock.unknown, len(booted.frames) + 1
        if held_by(booted, base_op) != found and litter & places and doubt is not None:
            ops = range(op, min(doubt.last_op + 1, op + len(litter)))
            self.littered_ops.update(one for one in ops if not booted.doubts(one))
            booted.doubt(op, ops.stop - 1)
        # The first block of a torn frame comes before the first never-written one (S-20).
        torn_op = self._torn_op
        if doubt is not None and doubt.last_op == torn_op and booted.doubts(torn_op - 1):
            booted.doubt(op, torn_op)
        return held_by(booted, base_op) == found

    @property
    def opened(self) -> OpenedReplicaLog:
        """What the last opening found."""
        return self._opened

    def lose_write(self, op: int) -> None:
        """Let the disk have lied: where a batch was written, there is what was there before."""
        place = self._log._content.log.place_of(op)
        assert place is not None
        name = segment_name(place.segment)
        header = choose_header([self.platters.names[name].held(0, BLOCK_SIZE)])
        older = b"".join(fill(header))[place.offset :]
        for unit in range(place.size_bytes // UNIT_SIZE):
            content = older[unit * UNIT_SIZE : (unit + 1) * UNIT_SIZE]
            self.platters.lose(name, place.offset // UNIT_SIZE + unit, content)
        self.frames[op - 1].condition = Condition.DAMAGED

    def replica_state(self, slot: int, members: int, limits: Limits) -> ReplicaState:
        """Begin as the real log says; it knows no more of decisions than its batches ever said."""
        state = self._opened.replica_state(TIMING, limits)
        said_op = super().replica_state(slot, members, limits).commit_op
        if not said_op <= state.commit_op <= self._said_op:
            raise Violation(
                f"opened, the log takes op {state.commit_op} for decided; its batches speak of"
                f" {said_op}, and spoke of {self._said_op}"
            )
        return state

    # ------------------------------------------------------------ damage

    def rot(self, op: int) -> None:
        """Damage a batch so that its identity can still be told."""
        self._damage(op, is_known=True)

    def rot_end(self, count: int = 1) -> None:
        """Damage the last batches, their headers included."""
        last_op = len(self.frames)
        self._damage(last_op, is_known=False)
        for op in range(last_op - count + 1, last_op):
            self.damage_header(op)
            self.frames[op - 1].condition = Condition.UNREADABLE

    def damage_header(self, op: int) -> None:
        """Damage the first unit of a batch that is not the last frame."""
        place = self._log._content.log.place_of(op)
        assert place is not None
        unit = place.offset // UNIT_SIZE
        self.platters.garble(segment_name(place.segment), unit, self._random)
        self.frames[op - 1].condition = Condition.DAMAGED

    def damage_note_before(self, op: int) -> None:
        """Damage the INST_BEGIN before the first batch of a bracket: that costs no batch."""
        place = self._log._content.log.place_of(op)
        assert place is not None
        unit = (place.offset - BLOCK_SIZE) // UNIT_SIZE
        self.platters.garble(segment_name(place.segment), unit, self._random)

    def make_unreadable(self, op: int) -> None:
        """Let the block with which a batch begins that is not the last frame be unreadable."""
        place = self._log._content.log.place_of(op)
        assert place is not None
        self.platters.make_unreadable(segment_name(place.segment), place.offset // UNIT_SIZE)
        self.frames[op - 1].condition = Condition.DAMAGED

    def _damage(self, op: int, *, is_known: bool) -> None:
        log, random = self._log, self._random
        place = log._content.log.place_of(op)
        superblock = read_superblock(SimDevice(self.platters))
        assert superblock is not None
        if place is None or superblock.log_gen != log._content.log_gen:
            return  # Damaged already, or of a log that nobody has spoken for: it would be dropped.
        writer = log._writer
        end = (place.segment, place.offset + place.size_bytes)
        is_last = end == (writer.header.number, writer.offset)
        units = place.size_bytes // UNIT_SIZE
        unit = random.randrange(1, units) if is_last and is_known else 0
        if not is_last and random.random() < 0.5:
            unit = random.randrange(units)
        unit += place.offset // UNIT_SIZE
        name = segment_name(place.segment)
        if (is_last and is_known) or random.random() < 0.5:
            self.platters.garble(name, unit, random)
        else:
            self.platters.make_unreadable(name, unit)
        is_lost = is_last and not is_known
        self.frames[op - 1].condition = Condition.UNREADABLE if is_lost else Condition.DAMAGED


class _Copy(MemberDisk):
    """One possible disk state after a crash, which keeps what the real log may have kept."""

    def trim(self, op: int) -> None:
        """Only whole segments go."""


def _litter(platters: Disk) -> set[tuple[str, int]]:
    """Return file and offset of every block that holds something else than was written there."""
    return {
        (name, unit * UNIT_SIZE // BLOCK_SIZE * BLOCK_SIZE) for name, unit, _ in platters.damaged()
    }


def _sound(error: BaseException | None) -> None:
    assert error is None
