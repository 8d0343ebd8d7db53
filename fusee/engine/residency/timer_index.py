"""The due times of a backup's open runs, read from their records.

A backup runs no workflow code, and cancelling a timer leaves no record. A due time here is
therefore only a reason to replay a run early, never proof that its timer should fire.
"""

from collections.abc import Iterable

from fusee.engine.timers import TimerKey
from fusee.record.group import decode_records
from fusee.record.kinds import AttemptFailed, Completed, Scheduled
lazy from fusee.engine.runs.run_state import RunState


class TimerIndex:
    """Due times by run and position. Runs without a timer have no entry."""

    __slots__ = ("_is_kept", "_of", "_unread")

    def __init__(self) -> None:
        self._of: dict[RunState, dict[int, int]] = {}
        self._unread: dict[RunState, None] = {}
        """Runs whose whole journal has still to be read."""
        self._is_kept = True

    def note(self, run: RunState, records: bytes | memoryview) -> None:
        """Update the due times from a run's next group."""
        # Decode even for an unread run, so that an unknown record is detected (K-4).
        for record in decode_records(records):
            if type(record) is Completed:
                if run in self._of:
                    self._remove(run, record.position)
            elif type(record) is Scheduled:
                if record.due_us:
                    self._add(run, record)
            elif type(record) is AttemptFailed:
                self._add(run, record)

    def _add(self, run: RunState, record: Scheduled | AttemptFailed) -> None:
        if run not in self._unread:
            self._of.setdefault(run, {})[record.position] = record.due_us

    def _remove(self, run: RunState, position: int) -> None:
        dues = self._of[run]
        dues.pop(position, None)
        if not dues:
            del self._of[run]

    def forget(self, run: RunState) -> None:
        """Drop a run that has ended, or that has left memory for the store."""
        self._of.pop(run, None)
        self._unread.pop(run, None)

    def expect(self, run: RunState) -> None:
        """Add a run that was read from the store. `read` decodes its journal later."""
        if self._is_kept:
            self._unread[run] = None

    def begin(self, runs: Iterable[RunState]) -> None:
        """Start again with these runs. `read` decodes their journals later."""
        self._of.clear()
        self._unread = dict.fromkeys(runs)
        self._is_kept = True

    def end(self) -> None:
        """Track no runs until the next `begin`: a primary has real timers."""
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
