"""Let a replay go on after a deploy has added or removed a read of the time (J-21, J-22).

A read belongs to the turn that recorded it. The replay skips a recorded read that the code no
longer makes. A read that the journal lacks gets the time of its turn, which the journal has too.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable
from typing import Protocol, cast

import msgspec

from fusee.journal.skipped_inputs import FullReplayNeeded
lazy from fusee.journal.changed_inputs import Change
lazy from fusee.journal.history import History
lazy from fusee.journal.texts import RunFacts
lazy from fusee.record.kinds import AnyRecord, Completed, Drawn


class TimeHints(msgspec.Struct, frozen=True):
    """What an abandoned replay has found out about the code."""

    early_from: int = 0
    """From this position on, the code makes its calls in earlier turns than the recorded ones."""
    times: tuple[int, ...] = ()
    """What the first reads of a host's program must return."""
    repeats: int = 0
    """How many replays have been abandoned because that program got other times."""
    inputs: tuple[Change, ...] = ()
    """The changed inputs that a complete replay with these hints has passed."""


class OtherTimesNeeded(FullReplayNeeded):
    """The code has got a wrong time, so the engine replays the run again. This holds no run."""

    def __init__(self, hints: TimeHints) -> None:
        self.hints = hints


class SecondReplayNeeded(FullReplayNeeded):
    """Inputs have changed, and another replay must show whether they change each time (J-28)."""

    def __init__(self, hints: TimeHints) -> None:
        self.hints = hints


class Replay(Protocol):
    """What the reads of the time use of a run's `Machine`."""

    facts: RunFacts
    now_us: int
    position: int
    out: list[AnyRecord]

    @property
    def next_position(self) -> int:
        """The position that the next operation gets."""
        ...

    @property
    def next_call(self) -> int:
        """The same for a call that is no read of the time."""
        ...

    @property
    def mismatch(self) -> object:
        """Why the replay cannot go on, or None."""
        ...

    @mismatch.setter
    def mismatch(self, error: OtherTimesNeeded, /) -> None: ...


def time_in(record: Drawn) -> tuple[int, int]:
    """Return the time of a recorded read, and by how much group time was ahead of it."""
    return int.from_bytes(record.value[:8], "big"), int.from_bytes(record.value[8:], "big")


def positions_around(history: History, position: int) -> range:
    """Return the positions that the next operation may have had, if only reads have changed."""
    reads, turn, first, last = history.reads, history.turn, position, position
    while reads.get(first - 1) == turn:
        first -= 1
    while reads.get(last, turn + 1) <= turn:
        last += 1
    return range(first, last + 1)


class TimeReads:
    """The reads of the time in one load of a run. It does not keep its machine, which keeps it."""

    __slots__ = (
        "_added_at",
        "_appended",
        "_positions",
        "check_turn",
        "hints",
        "offset_us",
        "read_us",
    )

    def __init__(self) -> None:
        self.read_us = self.offset_us = 0
        """The last time that the run has read, and by how much group time was ahead of it."""
        self.hints = TimeHints()
        self.check_turn: Callable[[], None] | None = None
        """Called after each replayed turn, if a host's program may have used a wrong time."""
        self._added_at = self._appended = 0
        """The next position at the last added read, and how many such reads this load records."""
        self._positions: list[int] | None = None

    def note(self, machine: Replay, record: Drawn) -> None:
        """Advance the run's clock to a recorded read."""
        self.read_us, self.offset_us = time_in(record)
        machine.now_us = max(machine.now_us, self.read_us + self.offset_us)

    def upcoming(self, machine: Replay, history: History) -> tuple[int, int] | None:
        """Return the time and the offset that the next read gets, or None for the present time."""
        if self.is_recorded(machine, history):
            return time_in(_read_at(history, machine.next_position))
        reset = history.reset
        is_cut = reset and history.position_last < reset.position and machine.now_us <= reset.at_us
        if history.ends_at(machine.position) and (is_cut or len(machine.out) > self._appended):
            return None  # The code goes on where no earlier code has been.
        return self._time_of_turn(machine, history)

    def is_recorded(self, machine: Replay, history: History) -> bool:
        """Return whether the next position has a read that the code may repeat in this turn."""
        position = machine.next_position
        turn = history.reads.get(position)
        is_early = 0 < self.hints.early_from <= position
        return turn is not None and (is_early or turn <= history.turn)

    def add(self, machine: Replay, history: History, time: tuple[int, int]) -> bool:
        """Note a read that the journal lacks. Return whether it must be recorded.

        At the end of the journal it must, because a later read of the same turn would otherwise be
        recorded in its place.
        """
        self.read_us, self.offset_us = time
        self._added_at = machine.next_position
        is_at_end = history.ends_at(machine.position)
        self._appended += is_at_end
        return is_at_end

    def _time_of_turn(self, machine: Replay, history: History) -> tuple[int, int]:
        """Return the turn's time on the run's clock, between the neighbouring reads."""
        turn_us = machine.now_us
        earlier = [one for one in machine.facts.corrections.entries if one.at_us <= turn_us]
        offset_us = earlier[-1].offset_us if earlier else 0
        if turn_us - offset_us < self.read_us:
            offset_us = self.offset_us  # The run has kept its old clock (TM-5).
        time_us = turn_us - offset_us
        # A host's program may have read its time before the engine began the turn.
        if (following := self.next_recorded(machine, history)) is not None:
            time_us = min(time_us, time_in(following)[0])
        return max(time_us, self.read_us), offset_us

    def next_recorded(self, machine: Replay, history: History) -> Drawn | None:
        """Return the first recorded read that the replay has not passed, in whichever turn."""
        if self._positions is None:
            self._positions = list(history.reads)
        index = bisect_right(self._positions, machine.position)
        return _read_at(history, self._positions[index]) if index < len(self._positions) else None

    def skip_before_call(self, machine: Replay, history: History) -> None:
        """Skip the reads at the next positions, because the code calls another operation."""
        position = machine.next_position
        if self._added_at == position and not self.is_recorded(machine, history):
            # The code runs ahead of the recorded turns, so its last read was no added one.
            machine.mismatch = OtherTimesNeeded(TimeHints(early_from=position))
        self._skip(machine, history, machine.next_call)

    def skip_at_rest(self, machine: Replay, history: History, upcoming: Completed | None) -> None:
        """Skip the remaining reads of a turn, unless the code still owes the call after them."""
        end = positions_around(history, machine.next_position)[-1]
        call = None if end in history.reads else history.scheduled.get(end)
        if call is None or upcoming is None or call.at_us >= upcoming.at_us:
            self._skip(machine, history, end)

    def _skip(self, machine: Replay, history: History, end: int) -> None:
        if end > machine.next_position:
            machine.position = end - 1
            self.note(machine, _read_at(history, machine.position))


def _read_at(history: History, position: int) -> Drawn:
    return cast("Drawn", history.scheduled[position])
