"""`Runtime`: open an engine, wire its parts together, stop it after a failure, and close it.

Every path out of opening and closing releases what was acquired: the lock, the device, threads and
coroutines. Closing always returns. `Runtime` does not know whether the engine is standalone or
replicated; its `Backend` does.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable, Sequence
from contextlib import ExitStack, suppress
from functools import partial

from fusee.api.requests import FOR_POOLS, Caller
from fusee.base.certificate_expiry import PortCertificates
from fusee.base.diagnostics.tracker import Tracker
from fusee.base.errors import EngineStopped, NotPrimary
from fusee.base.limits import STEP_THREADS_PER_SLOT_MAX
from fusee.base.logging import logger
from fusee.base.remote_versions import RemoteVersions
from fusee.engine.commit_log import Stopped
from fusee.engine.core import Core
from fusee.engine.runs.lifecycle import unload, unwind_some
from fusee.engine.runs.run_state import RunState
from fusee.engine.scheduler import RunScheduler
from fusee.engine.turns.inbox import record_inbox
from fusee.executor.attempt import log_cut_off
from fusee.executor.finding_router import FindingRouter
from fusee.executor.runner import StepRunner
from fusee.io.disk.directory import SERVED_FILE
from fusee.io.host import fork
from fusee.io.host.wakeup import Wake, wake_loop
from fusee.loop.current_loop import RunningLoop
from fusee.loop.illegal import refuse
from fusee.loop.install import install_run_semantics
from fusee.loop.ordered import check_ordered_set
from fusee.loop.workflow_loop import in_workflow_code
from fusee.runtime.backends.interface import Backend, Controller, WorkerHost
from fusee.runtime.config import MEMORY, EngineConfig, policy_of
from fusee.runtime.engine_block import EngineBlock
from fusee.runtime.loop_sampler import LoopSampler
from fusee.runtime.parts import EngineParts
from fusee.runtime.pump import FlushCoalescer, Pump
from fusee.runtime.run_limits import child_limits_of, journal_limits_of
from fusee.runtime.service_list import ServiceList
from fusee.runtime.tick_scheduler import TickScheduler
from fusee.runtime.time_slicer import TimeSlicer
from fusee.sdk.loader import Loader
from fusee.sdk.registry import Registry
from fusee.sdk.run_log import log_lines
from fusee.values.failure.recorded import repr_of, text_of
lazy from fusee.admin.handler import CommandTarget
lazy from fusee.base.clock import Clock
lazy from fusee.base.deploy_verdict import DeployVerdict
lazy from fusee.base.measurements import ArchiveMeasurements, Measurements, PoolUsage
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.io.host.environment import Environment
lazy from fusee.io.net.tls import ChainEnd
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.replay.deploy_check import DeployCheck
lazy from fusee.replay.deploy_files import DeployFiles
lazy from fusee.runtime.deploy_check.setup import create_check
lazy from fusee.runtime.engine_node import EngineNode
lazy from fusee.runtime.served_pools import ServedPools
lazy from fusee.runtime.service import Service
lazy from fusee.runtime.store_sync.feeder import StoreFeeder
lazy from fusee.step_worker.serving import Serving

LOGGER = logger("fusee")
EXIT_CODE_STOPPED = 70
FLUSH_S_MIN = 0.5
"""Closing waits for the disk for half of the drain time, but at least this long."""
ELECTED_CHECK_S = 0.25
"""How often a replica that drains its pools hands over again, if it has become the primary."""
WAITS = 20
"""That wait is split into this many parts. Many applications block their loop while they exit; such
a pause then uses up only one part, however long it is."""

OpenBackend = Callable[["Clock", Wake], "Backend | Awaitable[Backend]"]
"""Opens the backend of an engine, given its clock and a way to reach its event loop."""


class Runtime:
    """The parts of one open engine."""

    client: Caller
    """Takes this engine's calls to the engine that executes them, which may be another replica."""
    local: LocalDispatcher
    """Executes calls on this engine."""
    core: Core
    scheduler: RunScheduler
    pump: Pump
    ticks: TickScheduler
    runner: StepRunner
    backend: Backend
    controller: Controller
    _services: ServiceList
    _parts: EngineParts

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        assemble: OpenBackend,
        registry: Registry,
        config: EngineConfig,
        environment: Environment,
        *,
        command_target: Callable[[Runtime], CommandTarget],
        has_admin: bool,
        cipher: Cipher | None = None,
        servings: Sequence[Serving] = (),
    ) -> None:
        """`servings` may grow; call `serve_pools` then."""
        self._servings = servings
        self._pools: ServedPools | None = None
        self._is_draining_pools = False
        self.cipher = cipher
        self.loop = loop
        self.wake_loop = wake_loop(loop)
        self.registry = registry
        self.config = config
        self.environment = environment
        self.diagnostics = Tracker(policy_of(config), environment.clock.wall_us)
        self._command_target = command_target
        self._has_admin = has_admin
        self.block = EngineBlock(loop)
        self.stopped: BaseException | None = None
        self._assemble = assemble
        self.remote_versions = RemoteVersions()
        """On a worker, the workflow versions that only other workers have."""
        self._wants_metrics = False
        self._closed = False
        self._generation = fork.generation
        self._end: asyncio.Future[None] = loop.create_future()
        self.was_opened = False
        """Whether opening has succeeded. It stays true after closing."""
        self.web_chain_end: Callable[[], ChainEnd | None] = lambda: None
        """When the certificate of the web port expires, if the engine serves HTTPS."""
        self.deploy_check: DeployCheck | None = None
        self._deploy_files: DeployFiles | None = None
        if config.deploy_check and not registry.is_empty:
            self.deploy_check = create_check(config, registry, environment, cipher)

    @property
    def deploy_verdict(self) -> DeployVerdict | None:
        """Any thread: the verdict of the deploy check, if there is one."""
        return None if self.deploy_check is None else self.deploy_check.verdict

    def deploy_files(self) -> DeployFiles:
        """Return what the directory remembers for deploy checks."""
        if self._deploy_files is None:
            directory = self.backend.directory
            path = None if directory is None else directory.path
            self._deploy_files = DeployFiles(path, self.environment)
        return self._deploy_files

    def port_certificates(self) -> PortCertificates:
        """Any thread: judge the certificates that the engine shows to others than its peers."""
        web, backend = self.web_chain_end(), self.backend
        return PortCertificates(
            None if web is None else web.expiry(self.environment.clock.wall_us() / 1e6),
            backend.own_certificate() if isinstance(backend, WorkerHost) else None,
        )

    async def open(self) -> None:
        """Open the backend, wire the core, and start the services."""
        install_run_semantics()
        check_ordered_set()
        assembled = self._assemble(self.environment.clock, self.wake_loop)
        self.backend = await assembled if isinstance(assembled, Awaitable) else assembled
        release = self.backend.release
        try:
            for report in self.backend.reports:
                LOGGER.diagnose("recovery-report", "%s", report)
            await self.backend.check_deploy(self.deploy_check, self.deploy_files)
            self._forget_served()
            parts = self._parts = self._wire()
            release = self._finish
            self._services.start(has_admin=self._has_admin, has_metrics=self._wants_metrics)
            self.client = self._services.client
            self.runner.connect(self.client)
            self.backend.start(parts)
            self.pump.wake()
        except BaseException:
            release()  # `__aexit__` does not run when `__aenter__` fails.
            raise
        self.was_opened = True
        self.serve_pools()

    def serve_pools(self) -> None:
        """Begin to serve the pools that were added. This does nothing until the engine is open."""
        if not (self._servings and self.was_opened) or self._closed or self.stopped is not None:
            return
        if self._pools is None:
            self._pools = ServedPools(self._parts, self.backend, self.controller, self.cipher)
        self._pools.follow(self._servings)

    def _forget_served(self) -> None:
        """Code without a check notes nothing, so an earlier build must not seem to be the last."""
        directory = self.backend.directory
        if directory is not None and self.deploy_check is None and not self.registry.is_empty:
            with suppress(OSError):
                os.unlink(directory.path / SERVED_FILE)

    def enable_metrics(self) -> None:
        """Record metrics from now on, or from when the engine opens. Idempotent."""
        if self._wants_metrics:
            return
        self._wants_metrics = True
        if self.was_opened and not self._closed:
            self._services.start_metrics()

    def _wire(self) -> EngineParts:
        backend, loop, environment = self.backend, self.loop, self.environment
        threads_max = self.config.sync_threads * STEP_THREADS_PER_SLOT_MAX
        threads = environment.make_threads(threads_max, self.wake_loop)
        self._threads = threads
        self.runner = StepRunner(
            loop,
            threads,
            environment,
            async_steps=self.config.async_steps,
            sync_steps=self.config.sync_threads,
            process_steps=self.config.step_processes,
            process_settings=self.config,
            on_interrupt=self._interrupted,
            on_bug=backend.node.stop,
        )
        self.core = Core(
            backend.node,
            table=backend.table,
            steps=self.runner,
            load_program=Loader(
                self.registry,
                lambda: self.core,
                environment.entropy,
                environment.python,
                self.config.public_url,
                self.remote_versions,
                loop,
            ).load,
            write_log=partial(log_lines, self.diagnostics),
            diagnostics=self.diagnostics,
            random=environment.random,
            permits=self.runner.permits,
            journal_limits=journal_limits_of(self.config),
            child_limits=child_limits_of(self.config),
            defers_encryption=self.config.defer_encryption,
            checks_inputs=self.config.check_inputs,
            build=self.config.build,
            accepted_builds=self.config.accept_inputs_for,
            fails_held_waits=os.fspath(self.config.dir) == MEMORY,
        )
        self.core.table.codec.cipher = self.cipher
        self.scheduler = RunScheduler(self.core, RunningLoop)
        self.scheduler.has_injected_crashes = environment.has_injected_crashes
        self.runner.bind(self.core)
        self.diagnostics.claim = FindingRouter(self.core, self.runner).claim
        if (chain := self.registry.interceptors) is not None and chain.of_steps:
            self.runner.intercept(chain)
        self.runner.permits.register(self.registry.limits)
        if not self.registry.is_empty:
            self.scheduler.declare_queues(self.registry.queues, self.registry.default_queues)
        self._wire_pump()
        parts = self._collect_parts()
        self.controller = backend.create_controller(parts)
        self.local, self.client = self.controller.local, self.controller.router
        self._services = ServiceList(parts, backend, self.controller)
        return parts

    def _wake_guarded(self, report: Callable[[], None]) -> None:
        """Pass a thread's report to the loop. Nothing awaits it, so its error stops the engine."""
        self.wake_loop(partial(self.pump.guarded, report))

    def _collect_parts(self) -> EngineParts:
        return EngineParts(
            loop=self.loop,
            wake_loop=self._wake_guarded,
            sampler=LoopSampler(self.environment, self._wake_guarded),
            config=self.config,
            environment=self.environment,
            registry=self.registry,
            remote_versions=self.remote_versions,
            node=self.backend.node,
            core=self.core,
            scheduler=self.scheduler,
            runner=self.runner,
            pump=self.pump,
            ticks=self.ticks,
            check_usable=self.check_usable,
            is_ours=self.is_ours,
            create_command_target=partial(self._command_target, self),
            deploy_check=self.deploy_check,
            deploy_files=self.deploy_files,
        )

    def _wire_pump(self) -> None:
        backend, environment = self.backend, self.environment
        self.pump = Pump(
            self.loop,
            self.scheduler,
            backend.node,
            clock=environment.clock,
            steps_in_flight=self.runner.in_flight,
            yield_gil=backend.yield_gil,
            coalescer=None if backend.node.is_instant else FlushCoalescer(environment.clock),
            seal_delay_s=backend.seal_delay_s,
            clock_check_s=environment.clock_check_s,
            turns_max=environment.turns_max,
            after_iteration=self._after_iteration,
        )
        environment.pacer.is_busy = self.pump.is_busy
        self._slicer = TimeSlicer(
            self.core,
            self.loop,
            environment.clock,
            turns_max=environment.turns_max,
            is_writing=lambda: backend.node.busy,
            guarded=self.pump.run_slice,
        )
        self.ticks = TickScheduler(
            self.loop, backend.node, partial(self.pump.guarded, self._tick_services)
        )
        backend.node.listen(self.core.gate.open, self.pump.wake, self._on_stop)

    def _after_iteration(self) -> None:
        """After each iteration: schedule the next tick, and resume work that waited for room."""
        self.controller.after_iteration()
        self.ticks.note_activity()
        if self.runner.has_waiting:
            self.runner.start_waiting()
        if self.local.waiting_for_room:
            self.local.wake_if_room()
        if self.local.waiting_for_turns:
            self.local.wake_after_turns()

    def _tick_services(self) -> None:
        for service in self._services.started:
            service.tick()

    def check_usable(self) -> None:
        """Raise if the engine is closed or stopped, or is called from a fork or another loop."""
        if self.stopped is not None:
            raise EngineStopped(f"the engine has stopped: {text_of(self.stopped)}", self.stopped)
        if not self.was_opened or (
            self._closed and not (self._is_draining_pools and FOR_POOLS.get())
        ):
            raise EngineStopped("the engine is closed")
        if fork.generation != self._generation and self.backend.directory is not None:
            self.backend.directory.check_owner()
        loop = asyncio.get_running_loop()
        if loop is not self.loop:
            if in_workflow_code():
                refuse("a call of an engine", "move it into ctx.step(...), or use ctx.external(id)")
            raise RuntimeError("the engine belongs to another event loop; call it there")

    # ------------------------------------------------------------ what the services know

    @property
    def services(self) -> list[Service]:
        """The services that have started, in that order."""
        return self._services.started

    @property
    def feeder(self) -> StoreFeeder | None:
        """The feeder of the run store; None if the engine has no store."""
        store = self._services.store
        return None if store is None else store.feeder

    @property
    def measurements(self) -> Measurements | None:
        """What the engine has measured; None unless it has a health endpoint."""
        metrics = self._services.metrics
        return None if metrics is None else metrics.measurements

    @property
    def archive_measurements(self) -> ArchiveMeasurements | None:
        """The state of the backup; None if there is none."""
        archive = self._services.archive
        return None if archive is None else archive.measurements

    @property
    def archive_error(self) -> str:
        """The backup's last error that has not been overcome. The health port does not show it."""
        archive = self._services.archive
        return "" if archive is None else archive.error

    def refresh_archive_head(self) -> None:
        """Let the log learn soon how much of it is in the backup, if there is one."""
        if (archive := self._services.archive) is not None:
            archive.refresh_head()

    def pool_usage(self) -> dict[str, PoolUsage]:
        """See `ServiceList.pool_usage`."""
        return self._services.pool_usage()

    def check_space(self) -> None:
        """Bring `core.storage_full` up to date, which an idle standalone engine does not do."""
        self._services.check_space()

    # ------------------------------------------------------------ stopping

    def _on_stop(self, stopped: Stopped) -> None:
        """The log has stopped: shut the gate for good, and fail all waiting calls."""
        cause = stopped.reason
        self.stopped = cause if cause is not None else EngineStopped()
        self.core.gate.shut_permanently()
        self.core.drain()
        self.runner.stop()
        if self._pools is not None:
            self._pools.close()
        self.backend.note_failure(cause)
        error = EngineStopped(f"the engine has stopped: {text_of(self.stopped)}", cause)
        error.__cause__ = cause
        LOGGER.critical("the engine has stopped and its process should end: %s", repr_of(cause))
        self.controller.stop(error)
        if self.config.on_stop == "exit":
            os._exit(EXIT_CODE_STOPPED)
        self.block.note_stop(self.stopped)

    def fail(self, error: BaseException) -> None:
        """Report that opening has failed in the background, after the application had started."""
        self.stopped = error
        LOGGER.critical("the engine could not be opened and its process should end: %r", error)
        if self.config.on_stop == "exit":
            os._exit(EXIT_CODE_STOPPED)
        self.block.note_stop(error)

    def _interrupted(self, error: BaseException) -> None:
        """Ctrl-C or a signal handler's exit hit a step: drain; asyncio ends the program."""
        self.core.drain()
        self.controller.stop(
            EngineStopped(f"a step raised {error!r}; the engine is draining", error)
        )

    # ------------------------------------------------------------ closing

    async def close(self, drain_s: float) -> None:
        """Close the engine; see `Engine.close`. A second call waits for the first."""
        if self._closed or not self.was_opened:
            if self._closed and not self._end.done():
                await asyncio.wait((self._end,))
            return
        self._closed = True
        # An engine that a step has interrupted is draining already, and ends no trial (CL-2).
        if self.core.crash_guard is not None and not self.core.draining and self.is_ours():
            self.core.crash_guard.end_trials()
        self.core.drain()
        try:
            if self.stopped is None and self.is_ours():
                await self._drain(drain_s)
        finally:
            try:
                self._finish()
                for service in reversed(self.services):
                    await service.wait_closed()
            finally:
                self._end.set_result(None)

    def is_ours(self) -> bool:
        """Whether this is the process that opened the directory, not a child forked later."""
        directory = self.backend.directory
        return directory is None or directory.is_owner

    async def _drain(self, drain_s: float) -> None:
        """Let running step functions finish, cut off the rest, and commit the results."""
        self.runner.announce_closing()
        unwind_s = drain_s / 2
        try:
            if self._pools is None:
                await self.controller.drain(drain_s)
            else:
                unwind_s = await self._drain_with(self._pools, drain_s)
        finally:
            log_cut_off(self.runner.running, "closing; it runs again after the next open")
            self.runner.stop()
        await self.runner.idle(unwind_s)
        await self.controller.send_outcomes(max(FLUSH_S_MIN, drain_s / 2))
        for run in self.core.table.open_runs():
            record_inbox(self.core, run)
        await flush_rest(self.backend.node, self.local, drain_s / 2)

    async def _drain_with(self, pools: ServedPools, drain_s: float) -> float:
        """Drain local and served steps in one period (RP-15). Return the time left to unwind."""
        until_s, self._is_draining_pools = self.loop.time() + 1.5 * drain_s, True
        draining = self.loop.create_task(pools.drain(drain_s), name="fusee-drain-pools")
        try:
            await self.controller.drain(drain_s)
            while not (await asyncio.wait((draining,), timeout=ELECTED_CHECK_S))[0]:
                if self.backend.status() is not None:
                    # A replica may be elected while it closes. It records no outcome then, so it
                    # would wait for its own steps, and all runs of the group would wait with it.
                    await self.controller.drain(0)
            draining.result()
        finally:
            draining.cancel()
            self._is_draining_pools = False
            pools.close()
        return min(drain_s / 2, until_s - self.loop.time())

    def _finish(self) -> None:
        """Release everything without waiting, even if one of the releases raises."""
        with ExitStack() as releases:
            releases.callback(self.backend.release)
            for service in self.services:
                releases.callback(service.close)
            releases.callback(self._threads.close)
            if self._pools is not None and self.is_ours():
                releases.callback(self._pools.close)
            self.pump.close()
            self._slicer.close()
            self.ticks.close()
            self.runner.stop()
            # A run that is replayed only for a query is in the ready queue, but not in the table.
            for run in [*self.core.table.in_memory(), *self.core.ready]:
                if isinstance(run, RunState):
                    unload(self.core, run)
            unwind_some(self.core, len(self.core.detached))
            self.core.gate.shut_permanently()
            self.controller.stop(EngineStopped("the engine was closed"))


async def flush_rest(node: EngineNode, client: LocalDispatcher, timeout_s: float) -> None:
    """Commit what is left in the log, but give up if the disk fails or hangs."""
    part_s, waits = max(FLUSH_S_MIN, timeout_s) / WAITS, 0
    with suppress(EngineStopped, NotPrimary):
        while node.uncommitted and node.stopped is None and waits < WAITS:
            if node.flush():
                continue
            try:
                async with asyncio.timeout(part_s):
                    await client.committed(node.appended)
            except TimeoutError:
                waits += 1
    if node.stopped is None:
        node.seal_if_idle()
