"""Step functions and outcomes whose shard the worker has lost (SV-5, SV-7).

When a session ends, its functions go on, and their outcomes wait here. If the worker gets the shard
back, each run takes over its functions and outcomes at the moment when it enters memory, before
its code can call them again (WK-4). Otherwise the outcomes are sent to the shard's new owner.

Losing an outcome is safe: its function then runs again, as it does after a crash.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from typing import TYPE_CHECKING

from fusee.base.checksum import shard_of
from fusee.base.errors import EngineStopped, FuseeError, Overloaded
from fusee.base.limits import (
    FORWARDED_BYTES_MAX,
    FORWARDED_OUTCOMES_MAX,
    PAYLOAD_BYTES_MAX,
    SHARD_COUNT,
)
from fusee.base.logging import logger
from fusee.client.outcome_forwarder import ENVELOPE_BYTES, OVERLOADED_PAUSE_S
from fusee.engine.outcome_transfer import accept, forward_late_results, pending_attempts

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Container, Iterable, Sequence

    from fusee.engine.core import Core
    from fusee.engine.run_state import AttemptState, RunState
    from fusee.executor.runner import StepRunner
    from fusee.wire.calls import StepAttempt, StepOutcome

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
        self._send = send
        self._loop = loop
        self._running: dict[_RunKey, list[tuple[AttemptState, StepAttempt]]] = {}
        self._outcomes: defaultdict[int, dict[_RunKey, list[StepOutcome]]] = defaultdict(dict)
        """By shard and run, the outcomes that no owner has acknowledged."""
        self._count = self._size_bytes = 0
        self._senders: dict[int, asyncio.Task[None]] = {}
        self._has_warned = False

    # ------------------------------------------------------------ losing a shard

    def detach(self, runs: Iterable[RunState], ended: Iterable[StepOutcome] = ()) -> None:
        """Take over the attempts of runs that have left the table, and their `ended` outcomes.

        The runs must have only records that are committed, or certainly will be.
        """
        self._has_warned = False
        tasks = [task for run in runs for task in run.in_flight.values()]
        for task in tasks:
            task.run.in_flight = {}
        self._runner.withdraw(tasks)
        by_run: defaultdict[RunState, list[AttemptState]] = defaultdict(list)
        for task in tasks:
            if task in self._runner.in_flight:
                by_run[task.run].append(task)
        for run, running in by_run.items():
            forward_late_results(running, self._add)
            pending = pending_attempts(run, [task.position for task in running])
            kept = self._running.setdefault((run.workflow_id, run.ordinal), [])
            kept += ((task, pending[task.position]) for task in running if task.transfer)
            self._interrupt([task for task in running if task.transfer is None])
        for outcome in ended:
            self._add(outcome)

    def interrupt(self, shards: Container[int]) -> None:
        """Ask the functions of these shards to stop, because no run here will take them over."""
        for key in [key for key in self._running if shard_of(key[0], SHARD_COUNT) in shards]:
            self._interrupt([task for task, _ in self._running.pop(key)])

    def _interrupt(self, tasks: Sequence[AttemptState]) -> None:
        self._runner.interrupt([task for task in tasks if self._runner.is_undisturbed(task)])

    # ------------------------------------------------------------ getting it back

    def shards(self) -> set[int]:
        """Return the shards that have functions or outcomes here."""
        running = {shard_of(workflow_id, SHARD_COUNT) for workflow_id, _ in self._running}
        return running | {shard for shard, by_run in self._outcomes.items() if by_run}

    def attach(self, run: RunState) -> None:
        """Give a run that has just been read from the server its functions and outcomes."""
        key = run.workflow_id, run.ordinal
        if running := self._running.pop(key, None):
            self._adopt(run, running)
        if self._count and (outcomes := self._outcomes[run.shard].get(key)):
            offered = list(outcomes)
            self._remove(run.shard, offered)
            accept(self._core, offered)

    def _adopt(self, run: RunState, running: list[tuple[AttemptState, StepAttempt]]) -> None:
        pending = pending_attempts(run, [task.position for task, _ in running])
        unwanted: list[AttemptState] = []
        for task, step in running:
            # A function that was asked to stop may end without an outcome, so the run starts anew.
            if pending.get(task.position) == step and self._runner.is_undisturbed(task):
                task.run, task.transfer = run, None
                run.in_flight[task.position] = task
            else:
                unwanted.append(task)
        self._interrupt(unwanted)

    # ------------------------------------------------------------ outcomes

    def _add(self, outcome: StepOutcome) -> None:
        size_bytes = self._size_bytes + _size_of(outcome)
        if self._count >= FORWARDED_OUTCOMES_MAX or size_bytes > FORWARDED_BYTES_MAX:
            self._warn("too many outcomes wait for the server")
            return
        self._count, self._size_bytes = self._count + 1, size_bytes
        step = outcome.step
        shard = shard_of(step.workflow_id, SHARD_COUNT)
        self._outcomes[shard].setdefault((step.workflow_id, step.ordinal), []).append(outcome)
        if shard not in self._senders and not self._core.closing:
            self._senders[shard] = self._loop.create_task(self._send_all(shard), name="fusee-call")

    def _remove(self, shard: int, outcomes: Iterable[StepOutcome]) -> None:
        by_run = self._outcomes[shard]
        for outcome in outcomes:
            key = outcome.step.workflow_id, outcome.step.ordinal
            if outcome in by_run.get(key, ()):  # Otherwise its run has taken it meanwhile.
                by_run[key].remove(outcome)
                self._count -= 1
                self._size_bytes -= _size_of(outcome)
                if not by_run[key]:
                    del by_run[key]

    async def _send_all(self, shard: int) -> None:
        """Each shard has a task of its own, so that one without an owner delays no other."""
        try:
            while batch := self._next_batch(shard):
                try:
                    await self._send(batch)
                except Overloaded:
                    await asyncio.sleep(OVERLOADED_PAUSE_S)
                    continue
                except EngineStopped:
                    return
                except FuseeError as error:
                    self._warn(f"their outcomes did not reach the shard's owner: {error}")
                self._remove(shard, batch)
        finally:
            del self._senders[shard]

    def _next_batch(self, shard: int) -> list[StepOutcome]:
        """Return outcomes that fit into one message; at least one, if the shard has any."""
        batch: list[StepOutcome] = []
        size_bytes = 0
        for outcomes in self._outcomes[shard].values():
            for outcome in outcomes:
                size_bytes += _size_of(outcome)
                if batch and size_bytes > PAYLOAD_BYTES_MAX:
                    return batch
                batch.append(outcome)
        return batch

    def stop(self) -> None:
        """Give up the outcomes, because the engine has stopped."""
        if self._count:
            self._warn("the engine has closed before the server had their outcomes")
        for sender in self._senders.values():
            sender.cancel()

    def _warn(self, reason: str) -> None:
        if not self._has_warned:
            self._has_warned = True
            LOGGER.warning("steps that this worker has finished may run again: %s", reason)


def _size_of(outcome: StepOutcome) -> int:
    return len(outcome.payload) + ENVELOPE_BYTES
