"""Step functions and outcomes whose shard the worker has lost (SV-5, SV-7).

When a session ends, its functions go on, and their outcomes wait here. If the worker gets the shard
back, each run takes over its functions and outcomes at the moment when it enters memory, before
its code can call them again (WK-4). Otherwise the outcomes are sent to the shard's new owner.

Losing an outcome is safe: its function then runs again, as it does after a crash.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Container, Iterable, Sequence
from functools import partial

from fusee.base.checksum import shard_of
from fusee.base.errors import FuseeError
from fusee.base.limits import SHARD_COUNT
from fusee.base.logging import logger
from fusee.client.outcome_sender import OutcomeSender, Unsent
from fusee.engine.steps.outcome_transfer import accept, forward_late_results, pending_attempts
from fusee.engine.steps.stragglers import run_again
from fusee.engine.streams.writes import count_of, read_writers
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import AttemptState, RunState
lazy from fusee.executor.attempt import Attempt
lazy from fusee.executor.runner import StepRunner
lazy from fusee.wire.calls import StepAttempt, StepOutcome

LOGGER = logger("fusee.worker")
_RunKey = tuple[str, int]


class DetachedSteps:
    """The work of one worker that belongs to no run in its table."""

    def __init__(
        self,
        core: Core,
        runner: StepRunner,
        send: Callable[[list[StepOutcome]], Awaitable[None]],
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        """`send` takes outcomes of one shard to its owner, and returns when they are durable."""
        self._core = core
        self._runner = runner
        self._running: dict[_RunKey, list[tuple[AttemptState, StepAttempt]]] = {}
        self._sender = OutcomeSender(loop, send, self._on_refused)

    # ------------------------------------------------------------ losing a shard

    def detach(self, runs: Iterable[RunState], ended: Iterable[StepOutcome] = ()) -> None:
        """Take over the attempts of runs that have left the table, and their `ended` outcomes.

        The runs must have only records that are committed, or certainly will be.
        """
        tasks = [task for run in runs for task in run.in_flight.values()]
        for task in tasks:
            task.run.in_flight = {}
        self._runner.withdraw(tasks)
        by_run: defaultdict[RunState, list[AttemptState]] = defaultdict(list)
        for task in tasks:
            if task in self._runner.in_flight:
                by_run[task.run].append(task)
        for run, running in by_run.items():
            forward_late_results(running, self._add, with_completions=True)
            positions = [task.position for task in running]
            pending = pending_attempts(run, positions, with_completions=True)
            kept = self._running.setdefault((run.workflow_id, run.ordinal), [])
            kept += ((task, pending[task.position]) for task in running if task.transfer)
            lost = self._interrupt([task for task in running if task.transfer is None])
            for attempt in lost:
                LOGGER.diagnose(
                    "step-cut-off",
                    "step '%s' of run %s was cut off by the end of its worker's session, and runs"
                    " again if its run still needs it",
                    attempt.task.name,
                    attempt.task.run_key,
                    run_key=attempt.task.run_key,
                )
        for outcome in ended:
            self._add(outcome)

    def interrupt(self, shards: Container[int]) -> None:
        """Ask the functions of these shards to stop, because no run here will take them over."""
        for key in [key for key in self._running if shard_of(key[0], SHARD_COUNT) in shards]:
            self._interrupt([task for task, _ in self._running.pop(key)])

    def _interrupt(self, tasks: Sequence[AttemptState]) -> list[Attempt]:
        return self._runner.interrupt([task for task in tasks if self._runner.is_undisturbed(task)])

    # ------------------------------------------------------------ getting it back

    def shards(self) -> set[int]:
        """Return the shards that have functions or outcomes here."""
        running = {shard_of(workflow_id, SHARD_COUNT) for workflow_id, _ in self._running}
        return running.union(self._sender.shards)

    def attach(self, run: RunState) -> None:
        """Give a run that has just been read from the server its functions and outcomes."""
        key = run.workflow_id, run.ordinal
        if running := self._running.pop(key, None):
            self._adopt(run, running)
        sender = self._sender
        if sender.count and (offered := sender.remove(sender.unsent(run.shard, key))):
            accept(self._core, offered)

    def _adopt(self, run: RunState, running: list[tuple[AttemptState, StepAttempt]]) -> None:
        positions = [task.position for task, _ in running]
        pending = pending_attempts(run, positions, with_completions=True)
        read_writers(self._core, run)
        unwanted: list[AttemptState] = []
        for task, step in running:
            # A function that was asked to stop may end without an outcome, so the run starts anew.
            is_wanted = pending.get(task.position) == step and self._runner.is_undisturbed(task)
            # Its restart markers may be lost, or another call may have written since (SW-4).
            if is_wanted and count_of(self._core, run, task.position, "") == 0:
                task.run, task.transfer = run, None
                task.run_again = partial(run_again, self._core, run, task.position)
                run.in_flight[task.position] = task
            else:
                unwanted.append(task)
        self._interrupt(unwanted)

    # ------------------------------------------------------------ outcomes

    def _add(self, outcome: StepOutcome) -> None:
        step = outcome.step
        shard = shard_of(step.workflow_id, SHARD_COUNT)
        self._sender.add(one := Unsent(outcome, shard, (step.workflow_id, step.ordinal)))
        if self._sender.is_overfull:
            self._sender.remove([one])
            self._warn("too many outcomes wait for the server")
        elif not self._core.closing:
            self._sender.start(shard)

    def _on_refused(self, error: FuseeError) -> None:
        self._warn(f"their outcomes did not reach the shard's owner: {error}")

    def stop(self) -> None:
        """Give up the outcomes, because the engine has stopped."""
        if self._sender.count:
            self._warn("the engine has closed before the server had their outcomes")
        self._sender.stop()

    def _warn(self, reason: str) -> None:
        LOGGER.diagnose(
            "step-may-repeat",
            "steps that this worker has finished may run again: %s",
            reason,
            subject=reason,
        )
