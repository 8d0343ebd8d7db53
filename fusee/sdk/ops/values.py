"""Time and random values for workflow code. Each is recorded once and repeated on every replay."""

from collections.abc import Callable
from random import Random
from typing import Any, Protocol

from fusee.base.errors import CodeError
from fusee.journal.machine import Machine
from fusee.record.kinds import Drawn, OpKind


class ValueRecorder(Protocol):
    """The activation that records the values."""

    machine: Machine

    def immediate(self, record: Drawn) -> Drawn | None:
        """Record a value and return its record, or None if the run is leaving memory."""
        ...

    def check_may_record(self, what: str) -> bool:
        """Raise unless the run's code is executing. Return False if the call must do nothing."""
        ...

    def warn_of_old_clock(self, ahead_us: int) -> None:
        """Tell the operator that the run's clock stays ahead of the real time."""
        ...


class GroupTime(Protocol):
    """The engine's clock."""

    def now_us(self) -> int:
        """Return the time of the group."""
        ...

    def offset_us(self) -> int:
        """Return by how much that is ahead of real time."""
        ...


class RunRandom(Random):
    """The generator behind `ctx.rng`, which only the run's own code may use.

    A replay repeats neither queries nor step functions, so it would miss the numbers that they
    drew.
    """

    check: Callable[[], None]

    def random(self) -> float:
        """Return a number in [0, 1)."""
        self.check()
        return super().random()

    def getrandbits(self, k: int, /) -> int:
        """Return an int of `k` random bits."""
        self.check()
        return super().getrandbits(k)

    def __reduce__(self) -> tuple[Any, ...]:
        """Copy and pickle as an ordinary `Random`, which does not belong to the run."""
        return Random, (), self.getstate()


class ValueSource:
    """The source of `ctx.now`, `ctx.random`, `ctx.rng` and `ctx.uuid4` for one run."""

    __slots__ = ("_clock", "_entropy", "_has_warned", "_reads", "_rng", "_run")

    def __init__(
        self, run: ValueRecorder, entropy: Callable[[int], bytes], clock: GroupTime
    ) -> None:
        self._run: ValueRecorder | None = run
        self._entropy = entropy
        self._clock = clock
        self._reads = run.machine.time_reads
        self._has_warned = False
        self._rng: RunRandom | None = None

    def close(self) -> None:
        """Drop the reference to the activation, which has left memory."""
        self._run = self._rng = None

    def _draw(self, op: OpKind, fresh: bytes) -> bytes:
        assert self._run is not None, "a run that left memory has no context to draw from"
        machine = self._run.machine
        drawn = self._run.immediate(Drawn(machine.next_call, op, machine.now_us, fresh))
        return fresh if drawn is None else drawn.value

    def offset_us(self) -> int:
        """Return by how much group time is ahead of this run's clock (TM-5).

        A run that has read a time which a correction has put into the future keeps its old offset.
        """
        offset_us, reads = self._clock.offset_us(), self._reads
        if offset_us != reads.offset_us and self._clock.now_us() - offset_us < reads.read_us:
            if not self._has_warned and self._run is not None:
                self._has_warned = True
                self._run.warn_of_old_clock(offset_us - reads.offset_us)
            return reads.offset_us
        return offset_us

    def now_us(self) -> int:
        """Return the time on this run's clock, which never goes back."""
        offset_us = self.offset_us()
        return self.read_time(max(self._group_us() - offset_us, self._reads.read_us), offset_us)

    def real_now_us(self) -> int:
        """Return the real time, even if that is before a time that this run has read."""
        offset_us = self._clock.offset_us()
        return self._record_time(self._group_us() - offset_us, offset_us)

    def _group_us(self) -> int:
        assert self._run is not None, "a run that left memory has no context to draw from"
        return max(self._clock.now_us(), self._run.machine.now_us)

    def read_time(self, time_us: int, offset_us: int) -> int:
        """Record a time and its distance from group time. A replay returns a recorded time."""
        assert self._run is not None, "a run that left memory has no context to draw from"
        machine, reads = self._run.machine, self._reads
        history = machine.history
        if (
            history is not None
            and not reads.is_recorded(machine, history)
            and machine.rules.adapts_time_reads
            and self._run.check_may_record("now()")
            and (added := reads.upcoming(machine, history)) is not None
        ):
            time_us, offset_us = added
            if not reads.add(machine, history, added):
                return time_us
        return self._record_time(time_us, offset_us)

    def _record_time(self, time_us: int, offset_us: int) -> int:
        assert self._run is not None, "a run that left memory has no context to draw from"
        machine = self._run.machine
        value = time_us.to_bytes(8, "big") + (offset_us.to_bytes(8, "big") if offset_us else b"")
        drawn = self._run.immediate(Drawn(machine.next_position, OpKind.NOW, machine.now_us, value))
        if drawn is None:
            return time_us
        self._reads.note(machine, drawn)
        return self._reads.read_us

    def random(self) -> float:
        """Return a number in [0, 1) with 53 random bits."""
        data = self._draw(OpKind.RANDOM, self._entropy(8))
        return (int.from_bytes(data, "big") >> 11) * 2.0**-53

    def uuid(self) -> bytes:
        """Return the 16 bytes of a random UUID."""
        data = bytearray(self._draw(OpKind.UUID, self._entropy(16)))
        data[6] = data[6] & 0x0F | 0x40
        data[8] = data[8] & 0x3F | 0x80
        return bytes(data)

    def rng(self) -> Random:
        """Return the run's own generator, seeded by one draw at first use."""
        if self._rng is None:
            self._rng = RunRandom(self._draw(OpKind.RANDOM, self._entropy(16)))
            self._rng.check = self._check
        return self._rng

    def _check(self) -> None:
        if self._run is None:
            raise CodeError("ctx.rng outside of workflow code: its run has left memory")
        self._run.check_may_record("ctx.rng")
