"""Connect the parts of a worker, and pass each event of its link to the part that handles it."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from fusee.base.errors import EngineError, EngineStopped, NotPrimary
from fusee.base.fleets import DEFAULT_FLEET, FleetView
from fusee.base.limits import SHARD_COUNT
from fusee.base.logging import logger
from fusee.client.start_check import KnownCode, OtherWorkers
from fusee.engine.commands.restore_pause import PAUSED_TEXT
from fusee.engine.residency.crash_loop import CrashLoopGuard
from fusee.io.host import fork
from fusee.runtime.lifecycle import WAITS
from fusee.wire import worker_messages as messages
from fusee.worker.detached_steps import DetachedSteps
from fusee.worker.dispatcher import WorkerHandlers
from fusee.worker.holds import HoldReporter
from fusee.worker.message_sender import MessageSender
from fusee.worker.permits import RemotePermits
from fusee.worker.queues import RemoteQueues
from fusee.worker.routed_calls import RoutedCallHandler
from fusee.worker.router import ClientRouter, WorkerRouter
from fusee.worker.shards import ShardOwner
from fusee.worker.stragglers import OwnStragglers
lazy from fusee.engine.steps.step_task import StepTask
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.worker import deploy_check
lazy from fusee.worker.commit_log import RemoteCommitLog
lazy from fusee.worker.deploy_check import WorkerCheck
lazy from fusee.worker.link import ServerLink
lazy from fusee.worker.run_index import RemoteIndex

LOGGER = logger("fusee.worker")


class WorkerController:
    """The `Controller` of a worker or client, and the `SessionListener` of its link."""

    def __init__(
        self,
        parts: EngineParts,
        link: ServerLink,
        log: RemoteCommitLog,
        index: RemoteIndex,
        hello: messages.WorkerHello,
    ) -> None:
        self._parts = parts
        self._core = core = parts.core
        self._link = link
        link.take_diagnostics = core.diagnostics.take_unsent
        self._log = log
        self._index = index
        self._takes_shards = hello.takes_shards
        self._fleet, self._fleets_started = hello.fleet or DEFAULT_FLEET, 0
        self._generation = fork.generation
        self.local = local = parts.create_dispatcher(self._check_usable, link.confirm)
        handlers = WorkerHandlers(local, parts.registry, log)
        handlers.register()
        with_runs = handlers.with_runs
        router_class = WorkerRouter if hello.takes_shards else ClientRouter
        self.router = router = router_class(
            local, link, parts.loop, self._check_usable, self._may_declare_soon
        )
        local.use_router(router)
        self._detached = DetachedSteps(core, parts.runner, router.forward_outcomes, parts.loop)
        self._messages = MessageSender(
            parts.scheduler, parts.loop, router.call, with_runs, parts.node.stop
        )
        self._stragglers = OwnStragglers(core, parts.runner, parts.loop, link, router.send_outcomes)
        self.shards = ShardOwner(
            parts,
            link,
            log,
            index,
            self._detached,
            self._stragglers,
            self._messages.drop,
            handlers.end_calls,
        )
        self.holds = HoldReporter(core, link, log)
        others = OtherWorkers(parts.remote_versions, router)
        code = KnownCode(core, parts.registry, False, others, with_runs)
        self._routed = routed = RoutedCallHandler(parts, local, code, link, index, hello.name)
        self._permits: RemotePermits[StepTask] = parts.runner.replace_permits(
            lambda on_grant, on_conflict: RemotePermits(link.send, on_grant, on_conflict)
        )
        self._permits.register(parts.registry.limits)
        self._queues = RemoteQueues(core, parts.registry, index, link.send)
        core.table.is_encrypted = False
        self._check: WorkerCheck | None = None
        if parts.deploy_check is not None:
            self._check = deploy_check.WorkerCheck(parts.deploy_check, link, index, self._declare)
        self._has_served = False
        self._is_declared = False
        """Whether the present session has declared the limits and the queues of the code."""
        self._handlers: dict[type, Callable[[Any], None]] = {
            messages.Committed: self._on_committed,
            messages.HeartbeatAck: self._on_ack,
            messages.CheckConnections: lambda _: link.check_connections(),
            messages.ServerState: self._on_state,
            messages.RemoteCode: lambda said: parts.remote_versions.replace(said.versions),
            messages.Homes: self._on_homes,
            messages.PermitsGranted: self._permits.on_granted,
            messages.QueueRules: self._queues.on_rules,
            messages.Admit: self._queues.on_admit,
            messages.PlaceAnswer: self._queues.on_place,
            messages.Grant: self._on_grant,
            messages.Hangs: self._on_hangs,
            messages.Revoke: self._on_revoke,
            messages.Stragglers: lambda said: self.shards.awaited.add(said.steps, index.shards),
            messages.StragglersEnded: lambda said: self.shards.awaited.end(said.steps),
            messages.StopStragglers: self._stragglers.on_stop,
            messages.Found: self._on_found,
            messages.ActiveRuns: self._on_found,
            messages.DueRuns: self._on_found,
            messages.LookUpFailed: self._on_found,
            messages.Surveyed: self._on_found,
            messages.WaiveCheck: self._on_waived,
            messages.RoutedCall: routed.on_call,
            messages.AdminCall: routed.on_admin_call,
            messages.Forget: routed.on_forget,
            messages.Answer: router.on_answer,
            messages.Retry: router.on_retry,
        }

    @property
    def is_forked(self) -> bool:
        """Whether this is a child of the process that opened the engine."""
        return fork.generation != self._generation

    def _check_usable(self) -> None:
        if self.is_forked:
            raise EngineError(
                "this engine was opened before os.fork(), and its connection belongs to the parent"
                " process; open an engine in each process, after the fork"
            )
        self._parts.check_usable()

    # ------------------------------------------------------------ Controller

    @property
    def leads(self) -> bool:
        """Whether the engine has a session."""
        return self._link.heartbeats is not None

    @property
    def folded_op(self) -> int:
        """See `Controller.folded_op`."""
        return self._log.committed_op

    def after_iteration(self) -> None:
        """See `Controller.after_iteration`."""
        self.shards.after_iteration()
        if self.holds.changed:
            self.holds.report()

    async def drain(self, drain_s: float) -> None:
        """Release all shards, and wait for the running functions (WK-5)."""
        if self.is_forked:
            return
        self._link.stay_disconnected()
        self._parts.pump.guarded(self._leave)
        await self._parts.runner.idle(drain_s)

    async def send_outcomes(self, timeout_s: float) -> None:
        """See `Controller.send_outcomes`. A blocked loop uses up only one part of the time."""
        for _ in range(0 if self.is_forked else WAITS):
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s / WAITS):
                    await self._stragglers.wait_sent()
                    return

    def stop(self, error: EngineStopped) -> None:
        """See `Controller.stop`."""
        self._routed.cancel_all()
        self.local.stop(error)
        self.router.stop(error)
        self._detached.stop()
        if self._check is not None:
            self._check.end_session()
        self._messages.drop(range(SHARD_COUNT))

    def _leave(self) -> None:
        if self._takes_shards:
            self._link.send(messages.Leave())
            self.shards.release(self._index.shards, None)
            self._stragglers.leave()

    # ------------------------------------------------------------ SessionListener

    def run(self, work: Callable[[], None]) -> None:
        """See `SessionListener.run`. An iteration of the pump follows at once."""
        self._parts.pump.run_after(work)

    def on_session(self, welcome: messages.WorkerWelcome) -> None:
        """See `SessionListener.on_session`."""
        self._parts.pump.guarded(partial(self._begin_session, welcome))

    def _begin_session(self, welcome: messages.WorkerWelcome) -> None:
        assert welcome.shard_count == SHARD_COUNT, "one version of the protocol has one count"
        self._log.begin_session(welcome.op)
        self._index.applied_op = self._log.committed_op
        self.shards.begin_session(welcome.lease_ms / 1000)
        self._is_declared = False
        self._on_state(welcome.state)
        self._parts.remote_versions.replace(())
        self._on_homes(messages.Homes(None))
        if self._check is not None:
            self._check.begin_session()
        self._declare()
        self.router.retry_waiting()

    def _declare(self) -> None:
        """Declare the code's queues and limits, unless its deploy check may still refuse it."""
        may_serve = self._has_served or self._check is None or self._check.has_passed
        if self._takes_shards and may_serve and not self._is_declared:
            self._is_declared = True
            self._queues.declare()
            self._permits.begin_session()
            self.router.retry_waiting()

    def _may_declare_soon(self) -> bool:
        return self._check is not None and self._check.is_checking and not self._is_declared

    def on_message(self, message: messages.ToWorker) -> None:
        """See `SessionListener.on_message`."""
        self._handlers[type(message)](message)

    def on_session_end(self) -> None:
        """See `SessionListener.on_session_end`."""
        if self._check is not None:
            self._check.end_session()
        self.shards.end_session()
        self._queues.end_session()
        self._routed.cancel_all()
        self.local.fail_waiters(NotPrimary("the session with the server has ended"))
        self.router.on_session_end()

    def on_refused(self, error: Exception) -> None:
        """See `SessionListener.on_refused`."""
        self._log.stop(error)

    # ------------------------------------------------------------ messages

    def _on_committed(self, committed: messages.Committed) -> None:
        self._index.applied_op = committed.op  # Later answers of the server include it.
        self._log.on_committed(committed)

    def _on_ack(self, ack: messages.HeartbeatAck) -> None:
        assert self._link.heartbeats is not None
        self._log.may_act_until_ns = self._link.heartbeats.may_act_until_ns

    def _on_found(self, answer: Any) -> None:
        self._index.on_answer(answer)
        self._parts.scheduler.advance_takeover()

    def _on_state(self, state: messages.ServerState) -> None:
        core = self._core
        core.adopt_corrections(state.corrections)
        self._log.on_state(state)
        if self._is_declared:
            self._queues.declare()
        core.note_space(state.is_storage_full)
        if state.is_paused and not core.is_paused and self._takes_shards:
            LOGGER.diagnose("restored-and-paused", "%s", PAUSED_TEXT)
        core.note_pause(state.is_paused)
        core.encryption.follow_server(has_marker=state.is_encrypted, key_id=state.key_id)
        if state.fleets_started != self._fleets_started:
            self._fleets_started = state.fleets_started
            self.router.retry_waiting()

    def _on_homes(self, homes: messages.Homes) -> None:
        view = None if homes.fleets is None else FleetView(self._fleet, homes.fleets)
        self._core.replace_fleets(view)
        self._parts.remote_versions.fleets = view

    def _on_grant(self, grant: messages.Grant) -> None:
        self._link.clock.correct(grant.now_us)
        self._has_served = True
        self._declare()
        self.shards.gain(grant)

    def _on_waived(self, said: messages.WaiveCheck) -> None:
        if self._check is not None:
            self._check.on_waived(said)

    def _on_hangs(self, hangs: messages.Hangs) -> None:
        if isinstance(guard := self._core.crash_guard, CrashLoopGuard):  # Else it is closing.
            guard.note_hangs(hangs.shard, hangs.is_explained, hangs.runs)

    def _on_revoke(self, revoke: messages.Revoke) -> None:
        if self._log.leases.get(revoke.shard) == revoke.lease:  # Else it is released already.
            self.shards.release((revoke.shard,), revoke.grace_ms / 1000)
