"""The external service that steps call. It keeps its own state and survives every process."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from fusee.engine.ops.step import is_lost
from fusee.engine.runs.run_state import AttemptState
from fusee.executor.attempt import Attempt
from fusee.sdk.current import current_step
from fusee.testing.world.device import PowerLost
from sim.checkers.replay_inputs import changed_inputs

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.sdk.current import StepContext
    from fusee.testing.world.process import Process
    from fusee.testing.world.world import World
    from sim.checkers.ledger import Ledger


def operation_of(step: StepContext) -> str:
    """Return "id/ordinal/position" of a step in its own run. Its key may name an earlier run."""
    assert isinstance(step, Attempt), "must be called inside a step function"
    return f"{step.task.workflow_id}/{step.task.ordinal}/{step.task.position}"


class LoggingService:
    """Records every call, and gives a different reply each time."""

    def __init__(self, ledger: Ledger, closes: Callable[[], bool]) -> None:
        self.calls = 0
        self.ended: list[tuple[str, int]] = []
        """Calls of the present life whose functions end at once: key and attempt."""
        self.raising: list[tuple[Attempt, tuple[str, int]]] = []
        """Such calls that raise, until the engine is known to have got the error."""
        self.world: World
        self._ledger = ledger
        self._closes = closes

    def call(
        self, *, is_read_only: bool = False, ends: bool = True, raises: bool = False, **given: Any
    ) -> str:
        """Be called by a step function, as the first thing it does."""
        process = self._caller()
        process.point("before-call")
        step = current_step()
        operation = operation_of(step)
        self.calls += 1
        if step.attempt > 1 and step.deadline is not None:
            # Only its timeout lets a step that has one fail.
            self.world.marks.hit("step:timed-out")
        if not is_read_only:
            self._ledger.on_input(step.key, step.attempt, given, operation=operation)
            if raises:
                self._ledger.on_failing(operation, step.attempt)
            for text in changed_inputs(step):
                self._ledger.blame(text)
        self.world.trace.add(self.world.now_us, "call", step.key, step.attempt)
        if not process.is_asked_to_close:
            self._settle_errors()
        if self._closes():
            # While the function runs: what it brings arrives when closing has begun.
            self.world.marks.hit("fault:close")
            process.close()
        if ends and raises and not is_read_only:
            assert isinstance(step, Attempt)
            if type(step.task) is AttemptState:  # A step worker reports its error later.
                self.raising.append((step, (operation, step.attempt)))
        elif ends and not is_read_only:
            self.ended.append((operation, step.attempt))
        process.point("after-call")
        return f"{step.key}#{self.calls}"

    def _settle_errors(self) -> None:
        """Count the errors that have come before a close. Later ones are no outcomes (DR-11)."""
        self.ended += (call for step, call in self.raising if is_lost(step.task))
        self.raising = [one for one in self.raising if not is_lost(one[0].task)]

    def alarm(self, text: str) -> None:
        """Hear from code that runs although nothing asked for it."""
        self._caller()
        self._ledger.blame(text)

    def _caller(self) -> Process:
        """Return the process that calls. The dead are not heard."""
        process = self.world.process
        if process is None or not process.is_alive:
            raise PowerLost
        return process
