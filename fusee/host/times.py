"""Give a program the right times after a deploy has added or removed a read (J-22).

The program cannot ask within a turn, so it takes its times from a list that the host has sent
ahead. The host compares each with the time that the engine gives to that read. After a difference
it replays the run again. The list then has the times that are known to be right, and each later
turn has the time that its reads most likely get.
"""

from fusee.journal.time_reads import OtherTimesNeeded, TimeHints, time_in
lazy from fusee.host.messages.events import Recorded
lazy from fusee.sdk.activation import Activation

_REPEATS_MAX = 10
"""Deterministic code needs two or three. The last replay counts, whatever times it has used."""


class ProgramTimes:
    """The reads of the time in one load of a run."""

    __slots__ = ("_activation", "_is_wrong", "_listed", "_right", "is_guessing")

    def __init__(self, activation: Activation) -> None:
        self._activation = activation
        self._right: list[int] = []
        """The time that the engine has given to each read that this replay has repeated."""
        self._listed = 0
        """How many times the program has got ahead."""
        self._is_wrong = False
        machine = activation.machine
        self.is_guessing = machine.history is not None and machine.time_reads.hints.repeats > 0
        """Whether an earlier replay has shown that the list of the recorded times does not fit."""

    def close(self) -> None:
        """Break the reference cycle through the machine."""
        if self._listed or self._is_wrong:
            self._activation.machine.time_reads.check_turn = None

    def corrected(self, recorded: Recorded) -> Recorded:
        """Return the recorded draws, with the times that the program's reads must get."""
        activation = self._activation
        if self.is_guessing:
            recorded.now = list(activation.machine.time_reads.hints.times)
        if recorded.now and activation.rules.adapts_time_reads:
            self._listed = len(recorded.now)
            activation.machine.time_reads.check_turn = self._check_turn
        return recorded

    def guess(self) -> int | None:
        """Return the time for the next turn of a replay, or None for the present time.

        The last recorded turn gets the present time, because its code may go beyond the journal.
        """
        machine = self._activation.machine
        history, reads = machine.history, machine.time_reads
        self.is_guessing = history is not None
        if history is None or not history.deliveries:
            return None
        # The recorded path depends only on the recorded reads, so their time goes first.
        recorded = reads.next_recorded(machine, history)
        if recorded is not None and history.reads[recorded.position] <= history.turn:
            return time_in(recorded)[0]
        time = reads.upcoming(machine, history)
        return None if time is None else time[0]

    def read(self, used_us: int) -> None:
        """Record a time that the code has read, or compare it with what a replay must get."""
        activation = self._activation
        machine, draws = activation.machine, activation.draws
        history = machine.history
        if history is not None and activation.rules.adapts_time_reads:
            if (right := machine.time_reads.upcoming(machine, history)) is not None:
                self._right.append(right[0])
            if right is not None and right[0] != used_us:
                self._is_wrong, machine.time_reads.check_turn = True, self._check_turn
        # The turn may have been sent before a correction, and then has the previous offset.
        behind_us = max(0, activation.services.now_us() - used_us)
        draws.read_time(used_us, min(draws.offset_us(), behind_us))

    def _check_turn(self) -> None:
        """Abandon a replay that has used a wrong time, or has left times over for new reads.

        The first replay ends at once, because all later times of its list may be out of step. A
        further one goes as far as it can, to collect the right times.
        """
        machine = self._activation.machine
        assert machine.history is not None
        hints, is_last_turn = machine.time_reads.hints, not machine.history.deliveries
        if self._is_wrong:
            repeats = is_last_turn or machine.mismatch is not None or not hints.repeats
        else:
            repeats = is_last_turn and machine.mismatch is None and len(self._right) < self._listed
        is_repeated = isinstance(machine.mismatch, OtherTimesNeeded)
        if repeats and not is_repeated and hints.repeats < _REPEATS_MAX:
            times = TimeHints(hints.early_from, tuple(self._right), hints.repeats + 1)
            machine.mismatch = OtherTimesNeeded(times)
