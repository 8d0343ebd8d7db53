"""The external service that the steps of all replicas call. It checks which replica is calling."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from fusee.sdk.current import current_step
from fusee.testing.world.device import PowerLost
from sim.checkers.ledger import Ledger
from sim.cluster.primary_checker import PrimaryChecker
from sim.cluster.retention import is_needed, over_at
from sim.full.service import LoggingService

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from fusee.engine.projection.retention import Expired
    from fusee.sdk.step import StepSpec
    from sim.cluster.process import ReplicaProcess
    from sim.cluster.starvation import Starvation


class GroupLedger(Ledger):
    """The ledger of a group, where a deposed primary may call a step before it learns of that."""

    def __init__(self) -> None:
        super().__init__()
        self.reigns = PrimaryChecker()
        self.overlaps = 0
        self.caller: ReplicaProcess | None = None
        """Whose step function runs."""
        self.over: set[str] = set()
        """Runs that were past their retention at a mark that is decided."""
        self.expired: set[str] = set()
        """Those of them that such a mark had to delete."""

    def on_mark(self, expired: Expired) -> None:
        """A mark is decided: from now on old runs may be gone, as if somebody had deleted them."""
        over = list(over_at(self.facts, expired))
        self.over.update(over)
        self.expired.update(run for run in over if not is_needed(self.facts, run))
        self.deletable |= self.over

    def on_deleted(self, run: str) -> None:
        """Somebody was told that a run is gone: by a deletion, unless a mark was faster."""
        if run in self.facts.deleted or run not in self.over:
            super().on_deleted(run)

    def on_input(
        self,
        key: str,
        attempt: int,
        given: Mapping[str, Any],
        *,
        is_deposed: bool = False,
        operation: str = "",
    ) -> None:
        """A step with effects was called: by whom?"""
        process = self.caller
        assert process is not None, "a replica is calling"
        if process.world.is_alone:
            super().on_input(key, attempt, given, operation=operation)
            return
        commit_log, now_us = process.engine.runtime.backend.node, process.world.now_us
        if wrong := self.reigns.calls(operation or key, attempt, commit_log.reign):
            self.blame(wrong)
        deposed_us = self.reigns.deposed_us(commit_log.reign)
        if deposed_us is not None:
            self.overlaps += 1
            late_us = now_us - deposed_us
            if late_us * 1_000 > process.node.node.replica.state.quorum_ns:
                self.blame(
                    f"step {key} was called by the primary of view {commit_log.reign},"
                    f" {late_us} us after another one led (GN-4)"
                )
        super().on_input(
            key, attempt, given, is_deposed=deposed_us is not None, operation=operation
        )


class GroupService(LoggingService):
    """Answers the steps of every replica."""

    _ledger: GroupLedger
    starvation: Starvation | None = None

    def function_of(self, process: ReplicaProcess, spec: StepSpec) -> Callable[..., Any]:
        """Return the function of a step; it calls this service first of all."""
        function = spec.fn

        def called(*args: Any, **kwargs: Any) -> Any:
            self._ledger.caller = process
            if self.starvation is not None and not (spec.is_async or process.world.is_alone):
                step = current_step()
                self.starvation.on_call(process, step.key, step.attempt)
            return function(*args, **kwargs)

        return called

    def alarm(self, text: str) -> None:
        """Hear from code that runs although nothing asked for it."""
        if not self.world.is_unwinding:
            self._ledger.blame(text)

    def _caller(self) -> ReplicaProcess:  # type: ignore[override]
        process = self._ledger.caller
        if process is None or not process.is_alive:
            raise PowerLost
        return process
