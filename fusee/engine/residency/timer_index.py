"""When the open runs of a backup want to be woken, read from their records and kept as facts.

A backup runs no workflow code, so it cannot know that the code has cancelled a timer: that
leaves no record. A due time here is a reason to wake a run, never to record that it fired.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.timers import TimerKey
from fusee.record.group import decode_records
from fusee.record.kinds import AttemptFailed, Completed, Scheduled

if TYPE_CHECKING:
    from collections.abc import Iterable

    from fusee.engine.run_state import RunState


class TimerIndex:
    """Due times by run and position. Knows nothing of runs without any."""

    __slots__ = ("_is_kept", "_of", "_unread")

    def __init__(self) -> None:
        self._of: dict[RunState, dict[int, int]] = {}
        self._unread: dict[RunState, None] = {}
        """Runs whose records are to be read from the first."""
        self._is_kept = True

    def note(self, run: RunState, records: bytes | memoryview) -> None:
        """Take in the next group of a run."""
        found = decode_records(records)  # Unread or not: what is foreign must not get by (K-4).
        if run in self._unread:
            return
        dues = self._of.get(run, {})
        for record in found:
            if type(record) is Scheduled and record.due_us:
                dues[record.position] = record.due_us
            elif type(record) is Completed:
                dues.pop(record.position, None)
            elif type(record) is AttemptFailed:
                dues[record.position] = record.due_us
        if dues:
            self._of[run] = dues
        else:
            self._of.pop(run, None)

    def forget(self, run: RunState) -> None:
        """A run has ended, or has left memory: then the store knows when it is due."""
        self._of.pop(run, None)
        self._unread.pop(run, None)

    def expect(self, run: RunState) -> None:
        """A run has come from the store: its records are read later, as a whole."""
        if self._is_kept:
            self._unread[run] = None

    def begin(self, runs: Iterable[RunState]) -> None:
        """Begin anew with these runs, whose records are read later, a few at a time."""
        self._of.clear()
        self._unread = dict.fromkeys(runs)
        self._is_kept = True

    def end(self) -> None:
        """Keep no run until the next beginning: who leads has timers, and reads nothing here."""
        self.begin(())
        self._is_kept = False

    def read(self, runs_max: int) -> bool:
        """Read the records of some runs that are unread; return whether there are more."""
        for _ in range(min(runs_max, len(self._unread))):
            run, _ = self._unread.popitem()
            for group in run.groups:
                self.note(run, group)
        return bool(self._unread)

    def first(self, run: RunState) -> TimerKey | None:
        """Return the first timer of a run, None when it has none."""
        dues = self._of.get(run)
        if dues is None:
            return None
        due_us, position = min((due_us, position) for position, due_us in dues.items())
        return TimerKey(due_us, run.shard, run.workflow_id, run.ordinal, position)
