"""Tell the server which runs this worker holds, so that lists and counts can show them."""

from fusee.wire.hello import TEXT_MAX
from fusee.wire.worker_messages import Holds
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.worker.commit_log import RemoteCommitLog
lazy from fusee.worker.link import ServerLink

CHANGES_MAX = 1_000
"""The most changes in one message."""


class HoldReporter:
    """Reports each new hold after the iteration that made it, and ended ones at the next check."""

    def __init__(self, core: Core, link: ServerLink, log: RemoteCommitLog) -> None:
        self.changed: dict[RunState, None] = {}
        self._core = core
        self._link = link
        self._log = log
        self._reported: dict[RunState, None] = {}
        core.observe_holds(self._on_hold)

    def _on_hold(self, run: RunState) -> None:
        self.changed[run] = None
        self._core.wake()

    def check(self) -> None:
        """Report the holds that have ended. The server ends those of closed runs by itself."""
        for run in [run for run in self._reported if run.held is None or not self._is_mine(run)]:
            self.changed[run] = None
        if self.changed:
            self.report()

    def report(self) -> None:
        """Send the changes, after the records that started their runs."""
        changes: list[tuple[str, int, str]] = []
        for run in self.changed:
            self._reported.pop(run, None)
            if self._is_mine(run):
                reason = "" if run.held is None else run.held.reason[:TEXT_MAX]
                changes.append((run.workflow_id, run.ordinal, reason))
                if reason:
                    self._reported[run] = None
        self.changed.clear()
        if changes:
            self._log.flush()
        for start in range(0, len(changes), CHANGES_MAX):
            self._link.send(Holds(changes[start : start + CHANGES_MAX]))

    def _is_mine(self, run: RunState) -> bool:
        return run.is_open and self._core.table.remembered(run.workflow_id) is run
