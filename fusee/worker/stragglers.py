"""Stragglers: step functions that go on after their worker has released their shard (SV-20).

    its worker ── Stragglers, StragglersEnded ──> server ──> the shard's owner
               ── items, heartbeat details and the outcome, as calls ──>
               <── StopStragglers ── server <──

`OwnStragglers` is the side of the worker on which the function runs, and `AwaitedStragglers` that
of the owner. One worker is on both sides if the shard comes back to it.
"""

import asyncio
import copy
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator
from dataclasses import dataclass

import msgspec
from msgspec.structs import replace

from fusee.base.checksum import shard_of
from fusee.base.errors import FuseeError
from fusee.base.ids import Ticket
from fusee.base.limits import SHARD_COUNT
from fusee.base.logging import logger
from fusee.client.outcome_sender import OutcomeSender, Unsent
from fusee.engine.ops.step import cancel_attempt
from fusee.engine.runs.run_state import AttemptState, Awaited, Relayed, RunState
from fusee.engine.steps.outcome_transfer import outcome_of, pending_attempts
from fusee.engine.steps.stragglers import await_straggler, drop_straggler
from fusee.wire.calls import StepAttempt, StepOutcome
from fusee.wire.worker_messages import (
    STRAGGLERS_MAX,
    Borrow,
    StopStragglers,
    Straggler,
    Stragglers,
    StragglersEnded,
)
from fusee.worker.router import PartlySent
lazy from fusee.engine.core import Core
lazy from fusee.engine.program import OpResult
lazy from fusee.engine.steps.step_task import StepTask
lazy from fusee.executor.runner import StepRunner
lazy from fusee.record.kinds import AttemptFailed
lazy from fusee.worker.link import ServerLink

LOGGER = logger("fusee.worker")
RETRY_S = 0.05
"""The pause before outcomes that have reached no owner are sent again."""


@dataclass(slots=True, eq=False)
class _Own:
    """One straggler of this worker. `run_state.Relayed` describes its methods."""

    name: Straggler
    step: StepAttempt
    task: AttemptState
    sender: OutcomeSender
    on_change: Callable[[_Own], None]
    has_ended: bool = False

    def unsent(self) -> Iterator[Unsent]:
        """Its items, newest heartbeat details and outcome, until an owner has committed them."""
        return self.sender.unsent(self.task.run.shard, self)

    def on_details(self, details: bytes) -> None:
        older = [one for one in self.unsent() if one.outcome.is_heartbeat]
        self._add(StepOutcome(self.step, False, details, is_heartbeat=True))
        self.sender.remove(older)

    def on_items(self, items: list[tuple[str, bytes]], on_committed: Callable[[], None]) -> None:
        outcome = StepOutcome(self.step, False, msgspec.msgpack.encode(items), has_items=True)
        self._add(outcome, on_committed)
        self.task.written += len(items)

    def on_end(self, ended: OpResult | AttemptFailed | None) -> None:
        self.has_ended = True
        if ended is None:
            self.on_change(self)
        else:
            self._add(outcome_of(self.step, ended))

    def _add(self, outcome: StepOutcome, make_room: Callable[[], None] = lambda: None) -> None:
        def on_removed() -> None:
            make_room()
            self.on_change(self)

        if not outcome.is_heartbeat:
            outcome = replace(outcome, writer=self.task.writer, written=self.task.written)
        self.sender.add(Unsent(outcome, self.task.run.shard, self, on_removed))
        self.sender.start(self.task.run.shard)


class OwnStragglers:
    """The functions that run on this worker for shards that it has released."""

    def __init__(
        self,
        core: Core,
        runner: StepRunner,
        loop: asyncio.AbstractEventLoop,
        link: ServerLink,
        send: Callable[[list[StepOutcome]], Awaitable[None]],
    ) -> None:
        """`send` makes one attempt to have the owner of a shard commit outcomes."""
        self._core = core
        self._runner = runner
        self._link = link
        self._send = send
        self._all: dict[Straggler, _Own] = {}
        self._sender = OutcomeSender(loop, self._send_once, _on_refused, self._pause_after)
        self.next_batch = self._sender.next_batch
        self._all_sent = asyncio.Event()

    def take(self, runs: Iterable[RunState]) -> None:
        """Take the running functions out of runs that have left the table, and declare them.

        The records that have scheduled them must be committed.
        """
        names: list[Straggler] = []
        for run in runs:
            if not run.in_flight:
                continue
            pending = pending_attempts(run, run.in_flight, with_completions=True)
            # The attempts stay in flight in a copy, so that their timeouts still apply.
            shadow = copy.copy(run)
            shadow.in_flight, shadow.last_ticket = {}, Ticket(0)
            for position, task in list(run.in_flight.items()):
                name = _name_of(task)
                has_room = len(self._all) < STRAGGLERS_MAX and name not in self._all
                if has_room and position in pending:
                    shadow.in_flight[position] = run.in_flight.pop(position)
                    task.run = shadow
                    own = _Own(name, pending[position], task, self._sender, self._changed)
                    self._all[name] = own
                    task.transfer = Relayed(own.on_details, own.on_items, own.on_end)
                    names.append(name)
        if names:
            self._link.send(Stragglers(names))

    def on_stop(self, message: StopStragglers) -> None:
        """Ask functions to stop, because their runs have cancelled them or have ended."""
        for name in message.steps:
            own = self._all.get(name)
            if own is not None and not own.has_ended and not own.task.cancel_requested:
                cancel_attempt(self._core, own.task)

    def begin_session(self) -> None:
        """Declare the stragglers again. One whose function has not begun must not begin now."""
        for task in self._runner.withdraw([own.task for own in self._all.values()]):
            assert isinstance(task, AttemptState)
            self._all[_name_of(task)].on_end(None)
        if self._all:
            self._link.send(Stragglers(list(self._all)))

    # ------------------------------------------------------------ sending

    def _changed(self, own: _Own) -> None:
        if own.has_ended and not any(own.unsent()) and self._all.pop(own.name, None) is not None:
            self._link.send(StragglersEnded([own.name]))
        if not self._sender.count:
            self._all_sent.set()

    async def _send_once(self, outcomes: list[StepOutcome]) -> None:
        shard = shard_of(outcomes[0].step.workflow_id, SHARD_COUNT)
        if self._core.closing:  # There may be no other worker (SV-21).
            self._link.send(Borrow(shard))
        try:
            await self._send(outcomes)
        except PartlySent as error:
            # The server lends no shard while it has a straggler of another fleet's run (FL-6).
            sent = set(map(id, error.sent))
            self._sender.remove([one for one in self.next_batch(shard) if id(one.outcome) in sent])
            raise

    def _pause_after(self, _: Exception) -> float | None:
        """Give up only if a closing worker has no session, because it does not connect again."""
        return None if self._core.closing and self._link.heartbeats is None else RETRY_S

    # ------------------------------------------------------------ closing

    def leave(self) -> None:
        """Ask for the shards whose outcomes wait already, because the worker has begun to close."""
        for shard in self._sender.shards:
            self._link.send(Borrow(shard))

    def on_recorded(self, shard: int, batch: list[Unsent]) -> None:
        """Drop outcomes that this worker has committed itself, in a borrowed shard."""
        self._sender.remove(batch)
        self._sender.restart(shard)

    async def wait_sent(self) -> None:
        """Wait until all outcomes are committed, or the session of a closing worker has ended."""
        if self._sender.count and self._link.heartbeats is not None:
            self._all_sent.clear()
            await self._all_sent.wait()

    def end_session(self) -> None:
        """End `wait_sent`: a closing worker does not connect again."""
        if self._core.closing:
            self._all_sent.set()

    def stop(self) -> None:
        """Give up all stragglers, so that their owners need not wait for a lease to lapse."""
        if any(own.has_ended for own in self._all.values()):
            _warn("the engine has closed before the server had their outcomes")
        for own in self._all.values():
            own.task.run.in_flight = {}
        if self._all:
            self._link.send(StragglersEnded(list(self._all)))
        self._sender.stop()
        self._all.clear()
        self._all_sent.set()


class AwaitedStragglers:
    """The stragglers of this worker's shards, for which their runs wait.

    This is the engine's `StepExecutor`: it is the runner, except that it can cancel those too.
    """

    def __init__(self, core: Core, runner: StepRunner, link: ServerLink) -> None:
        self._core = core
        self._runner = runner
        self._link = link
        self.start = runner.start
        self.withdraw = runner.withdraw
        self.cut_off = runner.cut_off
        self.keep_slot = runner.keep_slot
        self._by_run: defaultdict[tuple[str, int], dict[Straggler, bool]] = defaultdict(dict)
        """Whether the present session has heard of each. A new server may not know it yet."""
        self._to_stop: list[Straggler] = []

    @property
    def has_overruns(self) -> bool:
        """See `StepExecutor.has_overruns`."""
        return self._runner.has_overruns

    def add(self, steps: Iterable[Straggler], shards: Collection[int]) -> None:
        """Note those of the stragglers that the server has named which are in `shards`."""
        for step in steps:
            if shard_of(step.workflow_id, SHARD_COUNT) in shards:
                self._by_run[step.workflow_id, step.ordinal][step] = True

    def attach(self, run: RunState) -> None:
        """Make a run that has just been read from the server wait for its stragglers."""
        for step in self._by_run.get((run.workflow_id, run.ordinal), ()):
            await_straggler(run, step.position, step.attempt, step.on_cancel)

    def end(self, steps: Iterable[Straggler]) -> None:
        """Stop waiting for stragglers. A step that has no outcome by now runs again."""
        for step in steps:
            key = step.workflow_id, step.ordinal
            if self._by_run.get(key, {}).pop(step, None) is None:
                continue
            if not self._by_run[key]:
                del self._by_run[key]
            run = self._core.table.remembered(step.workflow_id)
            if isinstance(run, RunState) and run.ordinal == step.ordinal:
                drop_straggler(self._core, run, step.position, step.attempt)

    def cancel(self, task: StepTask) -> None:
        """See `StepExecutor.cancel`."""
        assert isinstance(task, AttemptState)
        if type(task.transfer) is Awaited:
            self._to_stop.append(_name_of(task))
            self._core.wake()
        else:
            self._runner.cancel(task)

    def after_iteration(self) -> None:
        """Send the requests to stop, once the records that have caused them are committed."""
        if self._to_stop:
            steps, self._to_stop = self._to_stop, []
            self._core.gate.when(self._core.log.appended, self._link.send, StopStragglers(steps))

    def release(self, shards: Collection[int], runs: Iterable[RunState]) -> None:
        """Forget the stragglers of shards that are being released. The server still has them."""
        for run in runs:
            for at in [at for at, one in run.in_flight.items() if type(one.transfer) is Awaited]:
                del run.in_flight[at]
        for key in [key for key in self._by_run if shard_of(key[0], SHARD_COUNT) in shards]:
            del self._by_run[key]

    def end_session(self) -> None:
        """Keep the stragglers: their workers may reach the next server later than this one."""
        self._to_stop.clear()
        for steps in self._by_run.values():
            steps.update(dict.fromkeys(steps, False))

    def end_unconfirmed(self) -> None:
        """Stop waiting for the stragglers that the present session has not heard of."""
        known = self._by_run.values()
        self.end([step for steps in known for step, is_heard in steps.items() if not is_heard])


def _name_of(task: AttemptState) -> Straggler:
    return Straggler(
        task.workflow_id, task.ordinal, task.position, task.attempt, task.call.on_cancel
    )


def _on_refused(error: FuseeError) -> None:
    _warn(f"their outcomes did not reach the shard's owner: {error}")


def _warn(reason: str) -> None:
    LOGGER.diagnose(
        "step-may-repeat",
        "steps that this worker has finished may run again: %s",
        reason,
        subject=reason,
    )
