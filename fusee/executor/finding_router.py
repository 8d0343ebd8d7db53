"""Find the run that a diagnostic concerns, if the code that reports it knows none.

Codecs and integrations are shared by all engines of a process. They report through a logger, from
within a turn or a step, and an error must hold the run of that turn or step.
"""

from threading import get_ident

from fusee.base.diagnostics.policy import entry_of
from fusee.executor.attempt import Attempt
from fusee.sdk.current import CURRENT
lazy from fusee.base.diagnostics.entry import Finding
lazy from fusee.engine.core import Core
lazy from fusee.executor.runner import StepRunner


class FindingRouter:
    """Passes findings to the turns and steps of one engine. Create it on the engine's thread."""

    def __init__(self, core: Core, runner: StepRunner | None = None) -> None:
        self._core = core
        self._runner = runner
        self._thread_id = get_ident()

    def claim(self, finding: Finding) -> bool:
        """Take a finding about a run if a turn or a step of this engine is calling."""
        if entry_of(finding.code).stops != "run":
            return False
        is_on_loop = get_ident() == self._thread_id
        if is_on_loop and self._runner is not None and self._runner.encoding is not None:
            self._runner.encoding.take_finding(finding)
            return True
        run = self._core.watch.run if is_on_loop else None
        if run is not None and run.program is not None:
            run.program.take_finding(finding)
            return True
        attempt = CURRENT.get(None)
        if isinstance(attempt, Attempt) and attempt.belongs_to(self._runner):
            attempt.take_finding(finding)
            return True
        return False
