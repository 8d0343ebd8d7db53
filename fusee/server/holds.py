"""Mirror the workers' held runs in the server's run table, where lists and metrics find them."""

from collections import Counter, defaultdict

from fusee.base.errors import RunStoreDamaged
from fusee.engine.program import DetailedReason
from fusee.engine.reports.list_types import NO_CODE
from fusee.engine.runs.run_state import Hold, RunState
lazy from fusee.engine.core import Core
lazy from fusee.server.session import Fleet, Session
lazy from fusee.wire.worker_messages import Code, Holds


class HeldRuns:
    """The runs that their owners have reported as held. A hold ends with its lease."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._by_shard: defaultdict[int, set[RunState]] = defaultdict(set)
        self._missing: dict[RunState, Code] = {}
        """The workflow version for which each run without code waits."""

    def report(self, session: Session, message: Holds) -> None:
        """Apply a worker's changes once its earlier appends, which may start the runs, commit."""
        self._core.gate.when(self._core.log.appended, self._apply, (session, message))

    def _apply(self, report: tuple[Session, Holds]) -> None:
        session, message = report
        for workflow_id, ordinal, reason in message.changes:
            try:
                run = self._core.table.find(workflow_id, ordinal)
            except RunStoreDamaged:
                continue  # A list would fail as well.
            if not isinstance(run, RunState) or run.shard not in session.leases:
                continue
            kind, _, version = reason.partition(":")
            if kind == NO_CODE:
                self._missing[run] = run.facts().workflow, version or run.facts().version
            else:
                self._missing.pop(run, None)
            if reason:
                text = f"worker {session.name} holds this run"
                self._core.table.hold(run, Hold(DetailedReason(reason), text))
                self._by_shard[session.fleet.leases[run.shard]].add(run)
            else:
                self._core.table.end_hold(run)
                self._by_shard[session.fleet.leases[run.shard]].discard(run)
        self._count_change()

    def missing_code(self) -> Counter[Code]:
        """Return how many runs wait for each version that their owner lacks."""
        return Counter(self._missing.values())

    def count_in(self, fleet: Fleet) -> int:
        """Return how many runs the workers of a fleet hold."""
        return sum(len(self._by_shard.get(shard, ())) for shard in fleet.leases)

    def wanted_code(self) -> set[tuple[int, Code]]:
        """Return the versions as which runs wait to continue, each with the run's shard."""
        waiting = (run for run in self._missing if run.held and run.held.reason != NO_CODE)
        return {(run.shard, self._missing[run]) for run in waiting}

    def forget_closed(self) -> None:
        """Drop the runs that have ended while they were held."""
        self._missing = {run: code for run, code in self._missing.items() if run.is_open}
        for runs in self._by_shard.values():
            runs.difference_update([run for run in runs if not run.is_open])

    def clear(self, shard: int) -> None:
        """End the holds of a lease, because its next owner replays the runs."""
        for run in self._by_shard.pop(shard, ()):
            self._missing.pop(run, None)
            self._core.table.end_hold(run)
            self._count_change()

    def _count_change(self) -> None:
        if self._core.meter is not None:
            self._core.meter.hold_count += 1  # The metrics then count the held runs again.
