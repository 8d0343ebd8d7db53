"""The committed groups of items that the run store has not applied, and the readers that wait.

The tail never holds an undecided group, so a deposed primary has nothing to undo here. It is as
long as the store's lag, which backpressure bounds (RS-10, RS-25).
"""

from bisect import bisect_right
from collections.abc import Callable

from fusee.record.group import decode_records
from fusee.record.items import StreamTotals
from fusee.record.kinds import ItemsWritten

STORED_RESULT = "stored"
"""As a writer, it says that the step has found the result of a call in an earlier run (IT-10)."""


class RunTail:
    """The newest groups of one run. `totals` also covers those that only the store has."""

    __slots__ = ("counts", "groups", "ops", "totals")

    def __init__(self, totals: StreamTotals) -> None:
        self.totals = totals
        self.groups: list[bytes] = []
        self.counts: list[int] = []
        """For each group, how many entries precede it."""
        self.ops: list[int] = []
        """For each group, the batch that has committed it, or a later one."""


class ItemTail:
    """The tails of all runs of one run table."""

    __slots__ = ("_stored_totals", "_waiters", "runs", "stored_results", "waiter_count")

    def __init__(self, stored_totals: Callable[[str, int], StreamTotals | None]) -> None:
        self._stored_totals = stored_totals
        self.runs: dict[str, dict[int, RunTail]] = {}
        """By workflow ID and ordinal."""
        self._waiters: dict[str, dict[str | None, dict[Callable[[], object], None]]] = {}
        """By workflow ID and stream; None stands for all streams."""
        self.waiter_count = 0
        self.stored_results = 0
        """How often `note_stored_result` was called. A search that overlaps one begins again."""

    def find(self, workflow_id: str, ordinal: int) -> RunTail | None:
        """Return the tail of a run, or None if the store has all of its items."""
        of_id = self.runs.get(workflow_id)
        return None if of_id is None else of_id.get(ordinal)

    def add(self, workflow_id: str, ordinal: int, group: bytes, op: int) -> None:
        """Add the records of a group that batch `op` has committed, and wake their readers."""
        tail = self.find(workflow_id, ordinal)
        if tail is None:
            # The store has all earlier groups of the run, and cannot have this one yet (RS-1).
            tail = RunTail(self._stored_totals(workflow_id, ordinal) or StreamTotals())
            self.runs.setdefault(workflow_id, {})[ordinal] = tail
        records = decode_records(group)
        tail.groups.append(group)
        tail.counts.append(tail.totals.count)
        tail.ops.append(op)
        tail.totals.add(records, len(group))
        if by_stream := self._waiters.get(workflow_id):
            for stream in (None, *(r.stream for r in records if type(r) is ItemsWritten)):
                for wake in by_stream.pop(stream, ()):
                    wake()

    def release(self, applied_op: int) -> None:
        """Drop the groups that the store has applied."""
        for workflow_id, of_id in list(self.runs.items()):
            for ordinal, tail in list(of_id.items()):
                stored = bisect_right(tail.ops, applied_op)
                del tail.groups[:stored], tail.counts[:stored], tail.ops[:stored]
                if not tail.groups:
                    del of_id[ordinal]
            if not of_id:
                del self.runs[workflow_id]

    # ------------------------------------------------------------ readers

    def add_waiter(self, workflow_id: str, stream: str | None, wake: Callable[[], object]) -> None:
        """Call `wake` once, at the next entry of a stream or at the end of the ID's run."""
        self._waiters.setdefault(workflow_id, {}).setdefault(stream, {})[wake] = None
        self.waiter_count += 1

    def remove_waiter(
        self, workflow_id: str, stream: str | None, wake: Callable[[], object]
    ) -> None:
        """Forget a waiter. Call this for each one, whether or not it was woken."""
        self.waiter_count -= 1
        by_stream = self._waiters.get(workflow_id, {})
        waiters = by_stream.get(stream, {})
        waiters.pop(wake, None)
        if not waiters:
            by_stream.pop(stream, None)
        if not by_stream:
            self._waiters.pop(workflow_id, None)

    def note_turn(self, workflow_id: str, records: bytes) -> None:
        """Wake the readers of an ID if a worker's committed turn may have a `STORED_RESULT`."""
        if workflow_id in self._waiters and STORED_RESULT.encode() in records:
            self.note_stored_result(workflow_id)

    def note_stored_result(self, workflow_id: str) -> None:
        """Wake all readers of an ID, because an earlier item may be its newest again (IT-10)."""
        self.stored_results += 1
        self.note_end(workflow_id)

    def note_end(self, workflow_id: str) -> None:
        """Wake all readers of an ID, because the end of its run is committed."""
        for waiters in self._waiters.pop(workflow_id, {}).values():
            for wake in waiters:
                wake()
