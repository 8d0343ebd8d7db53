"""A member's disk whose real log may be damaged anywhere.

After such damage the disk model cannot predict what the log will recover. This class checks three
rules instead, and then updates the model from the log:

    no guess      every batch that the log names is the one that was written at that op
    no denial     every op that the log had or doubted, it still has or doubts
    no loss       every batch whose bytes are intact can be read, or is kept as a candidate
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from fusee.io.wal.files import read_superblock
from fusee.log.segment import segment_name
from fusee.log.superblock import BatchId
from fusee.testing.world.device import PowerLost, SimDevice
from fusee.vr.ready import Install, Stage, Write
from sim.protocol.disk import TIMING, Condition, Frame, MemberDisk
from sim.protocol.logged_disk import CALLS_MAX, LoggedDisk
from sim.protocol.violation import Violation

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

    from fusee.log.batch import Batch
    from fusee.testing.world.disk import Disk
    from fusee.vr.ready import Duty
    from fusee.vr.state import Limits, ReplicaState

REBUILD_CALLS: Final = 24
"""About as many calls to its device as an opening makes that rebuilds a log."""


class RepairableDisk(LoggedDisk):
    """Until its first damage, it must match the model exactly, like any `LoggedDisk`."""

    def __init__(
        self, slot: int, members: int, kept: int, random: Random, *, upkeep: float = 0.1
    ) -> None:
        self._written: dict[bytes, Batch] = {}
        """Every batch that was ever handed to this disk, by hash."""
        self._readable: dict[int, Batch] = {}
        """What the last opening could read, by op."""
        super().__init__(slot, members, kept, random, upkeep=upkeep)

    def _open(
        self,
        platters: Disk,
        crash: Random | None = None,
        life: bytes = b"",
        calls_max: int = CALLS_MAX,
    ) -> None:
        super()._open(platters, crash, life, calls_max)
        log, lookup = self._log._content.log, self._log._lookup()
        ops = range(log.base.op + 1, log.head.op + 1) if self._is_damaged else ()
        self._readable = {op: batch for op in ops if (batch := lookup.batch(op)) is not None}

    def _do(self, duty: Duty) -> None:
        if isinstance(duty, Write | Stage | Install):
            self._written |= {batch.hash: batch for batch in duty.batches}
        super()._do(duty)

    def place_of(self, op: int) -> tuple[str, int]:
        """Return file and offset of a batch that is whole."""
        place = self._log._content.log.place_of(op)
        assert place is not None
        return segment_name(place.segment), place.offset

    def damage(
        self,
        do: Callable[[Disk], object],
        may_lose: Callable[[Batch], bool] = lambda _: True,
    ) -> bool:
        """Damage the log of a member that is down, and open it once; power may fail meanwhile.

        Returns False, and does nothing, if that would destroy a batch that `may_lose` refuses.
        """
        superblock = read_superblock(SimDevice(self.platters))
        assert superblock is not None
        log = self._log  # After a crash, that of a copy which was opened on trial.
        if (superblock.log_gen, superblock.base) != (log._content.log_gen, log.superblock.base):
            self.boot()  # The model has dropped the old log, to which damage could lead back.
        damaged = self.platters.clone()
        do(damaged)
        lost = [frame for frame in self.frames if self._is_destroyed(frame.batch.op, damaged)]
        candidates = self._opened.tail.candidates.values()  # They have no place to compare.
        if not all(map(may_lose, [*(frame.batch for frame in lost), *candidates])):
            return False
        for frame in lost:
            frame.condition = Condition.DAMAGED
        self.platters.set_back(damaged)
        self._is_damaged = True
        if self._random.random() < 4 * self._upkeep:
            with suppress(PowerLost):
                self._open(self.platters, self._random, calls_max=REBUILD_CALLS)
        self.boot()
        return True

    def _is_destroyed(self, op: int, damaged: Disk) -> bool:
        place = self._log._content.log.place_of(op)
        if place is None or self.whole(op) is None:
            return False
        name, extent = segment_name(place.segment), (place.offset, place.size_bytes)
        file = damaged.names.get(name)
        if file is None or not file.can_read(*extent):
            return True
        return file.held(*extent) != self.platters.names[name].held(*extent)

    def _agrees(self, booted: MemberDisk, found: str, litter: set[tuple[str, int]]) -> bool:
        if not self._is_damaged:
            return super()._agrees(booted, found, litter)
        real = self._opened.superblock
        promised = booted.view, booted.log_view, booted.vouch, booted.checkpoint
        if promised != (real.view, real.log_view, real.vouch, real.checkpoint):
            return False
        frames = self._frames_found(booted)
        if frames is None or self._denies(booted, len(frames)) or self._loses(booted, frames):
            return False
        booted.frames, booted.unknown = frames, real.unknown
        return True

    def _frames_found(self, booted: MemberDisk) -> list[Frame] | None:
        """Return the real log as the model's frames, or None if it names a wrong batch."""
        log = self._log._content.log
        # A rebuild may find batches behind the model's end, whose write was cut off.
        beyond: list[Batch] = []
        last = log.head
        while last.op > len(booted.frames) and last.hash in self._written:
            beyond.insert(0, self._written[last.hash])
            last = BatchId(last.op - 1, beyond[0].prev)
        if not booted.names(last):
            return None
        frames: list[Frame] = []
        for batch in [frame.batch for frame in booted.frames[: last.op]] + beyond:
            whole = self._readable.get(batch.op)
            named = whole.hash if whole is not None else log.damaged.get(batch.op)
            if named and named != batch.hash:
                return None
            condition = Condition.DAMAGED if whole is None else Condition.WHOLE
            frames.append(Frame(batch, condition if batch.op > log.base.op else Condition.GONE))
        return frames

    def _denies(self, booted: MemberDisk, head_op: int) -> bool:
        doubt = self._opened.superblock.unknown
        had_op = max(len(booted.frames), booted.unknown.last_op if booted.unknown else 0)
        if had_op <= head_op:
            return False
        first_op = head_op + 1
        return doubt is None or doubt.op > first_op or doubt.last_op < had_op

    def _loses(self, booted: MemberDisk, frames: list[Frame]) -> bool:
        kept = {frame.batch.hash for frame in frames if frame.condition is Condition.WHOLE}
        kept |= {one.hash for one in self._opened.tail.candidates}
        return any(
            frame.condition is Condition.WHOLE and frame.batch.hash not in kept
            for frame in booted.frames[booted.checkpoint.op :]
        )

    def replica_state(self, slot: int, members: int, limits: Limits) -> ReplicaState:
        """Begin as the real log says. With a gap it may know of fewer decisions than the model."""
        if not self._is_damaged:
            return super().replica_state(slot, members, limits)
        self._listen()
        state = self._opened.replica_state(TIMING, limits)
        if state.commit_op > max(self._said_op, self.checkpoint.op):
            raise Violation(
                f"opened, the log takes op {state.commit_op} for decided, and its batches spoke of"
                f" {self._said_op}"
            )
        return state
