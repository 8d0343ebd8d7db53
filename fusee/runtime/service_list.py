"""The list of an open engine's services, and the small services that have no module of their own.

To add a part that lives as long as the engine, write a `Service` and add it to `ServiceList`. A
service that only one kind of backend needs goes into that backend's `create_services`.
"""

import sys
from collections.abc import Callable
lazy from pathlib import Path

from fusee.base.durations import seconds
from fusee.base.errors import EngineError
from fusee.base.logging import logger
from fusee.io.host.clock import SystemClock
from fusee.runtime.collector_service import CollectorService
from fusee.runtime.deadlock_service import DeadlockService
from fusee.runtime.late_imports import save_late_modules
from fusee.runtime.service import Service
from fusee.runtime.store_sync.feeder import RunStoreService
from fusee.runtime.watchdog import Watchdog
from fusee.telemetry import has_provider
lazy from fusee.admin.handler import AdminTarget
lazy from fusee.admin.socket.address import SOCKET_FILE
lazy from fusee.admin.socket.server import AdminServer
lazy from fusee.api.requests import Caller
lazy from fusee.base.measurements import PoolUsage
lazy from fusee.engine.core import Core
lazy from fusee.executor.runner import StepRunner
lazy from fusee.runtime.archive_service import ArchiveService
lazy from fusee.runtime.backends.interface import Backend, Controller
lazy from fusee.runtime.config import BackupConfig
lazy from fusee.runtime.metrics_service import MetricsService
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.telemetry.calls import TracingCaller
lazy from fusee.telemetry.propagators import load_propagators
lazy from fusee.telemetry.runs import RunTelemetry

LOGGER = logger("fusee.admin")


class ServiceList:
    """Creates and starts the services of an engine, and gives each the parts that it uses."""

    def __init__(self, parts: EngineParts, backend: Backend, controller: Controller) -> None:
        self._parts = parts
        self._backend = backend
        self._controller = controller
        self.started: list[Service] = []
        self.client: Caller = controller.router
        """Takes the application's calls. Telemetry wraps it."""
        self.store: RunStoreService | None = None
        self.archive: ArchiveService | None = None
        self.metrics: MetricsService | None = None

    def start(self, *, has_admin: bool, has_metrics: bool) -> None:
        """Start all services in order. If one raises, `started` has those before it."""
        parts, backend, config = self._parts, self._backend, self._parts.config
        own = backend.create_services(parts, self._controller.local)
        self.store = next((one for one in own if isinstance(one, RunStoreService)), None)
        services = [WorkerProcessService(parts.runner), *own]
        clock = parts.environment.clock
        if type(clock) is SystemClock:  # The simulator ends its engines without closing them.
            services.append(CollectorService())
        guarded = parts.pump.guarded
        services.append(DeadlockService(parts.core, parts.scheduler, parts.loop, clock, guarded))
        if config.backup is not None:
            services.append(self._create_archive(config.backup))
        if config.blocked_after is not None:
            watch, after_s = parts.core.watch, seconds(config.blocked_after)
            services.append(Watchdog(watch, parts.sampler, clock, after_s))
        if backend.directory is not None and has_admin:
            services.append(AdminSocketService(backend.directory.path, parts.create_command_target))
        if has_metrics:
            services.append(self._create_metrics())
        if config.telemetry and has_provider():
            services.append(telemetry := TelemetryService(parts.core, parts.runner, self.client))
            self.client = telemetry.caller
        save_late_modules()
        for service in services:
            self._start(service)

    def start_metrics(self) -> None:
        """Measure an engine that has opened without metrics."""
        self._start(self._create_metrics())

    def pool_usage(self) -> dict[str, PoolUsage]:
        """Return the figures of the pools, if this engine has the broker."""
        broker = self._controller.local.broker
        return {} if broker is None else broker.usage()

    def check_space(self) -> None:
        """See `Service.check_space`."""
        for service in self.started:
            service.check_space()

    def _start(self, service: Service) -> None:
        service.start()
        self.started.append(service)

    def _create_archive(self, config: BackupConfig) -> Service:
        assert self.store is not None, "an engine with a backup has a run store"
        parts = self._parts
        self.archive = ArchiveService(
            config,
            self._backend,
            self._controller,
            self.store,
            loop=parts.loop,
            wake_loop=parts.wake_loop,
            environment=parts.environment,
            guarded=parts.pump.guarded,
            is_ours=parts.is_ours,
        )
        return self.archive

    def _create_metrics(self) -> Service:
        parts = self._parts
        self.metrics = MetricsService(
            parts.core,
            self._backend,
            self.store,
            loop=parts.loop,
            environment=parts.environment,
            workflows=[name for name, _ in parts.registry.code],
            check_space=self.check_space,
            pool_usage=self.pool_usage,
            count_active_steps=parts.runner.count_active,
        )
        return self.metrics


class WorkerProcessService(Service):
    """Ends the worker processes of steps with `process=True` when the engine closes."""

    def __init__(self, runner: StepRunner) -> None:
        self._runner = runner

    def start(self) -> None:
        """Refuse to open while a worker imports the main module: everything would run twice."""
        worker = sys.modules.get("fusee.executor.worker")  # Every worker has imported it.
        if worker is not None and worker.is_importing_main:
            raise EngineError("the main module opens an engine when it is imported")

    def close(self) -> None:
        self._runner.close()


class AdminSocketService(Service):
    """Answers the `fusee` command at `owner.sock`."""

    def __init__(self, directory: Path, make_target: Callable[[], AdminTarget]) -> None:
        self._make_target = make_target
        self._directory = directory
        self._server: AdminServer | None = None

    def start(self) -> None:
        """Listen at the socket. A failure is logged, and the engine opens without it."""
        server = AdminServer(self._directory, self._make_target)
        try:
            server.open()
        except (OSError, NotImplementedError) as error:
            server.shut()
            LOGGER.diagnose(
                "no-admin-socket",
                "%s: the fusee command cannot reach this engine (%s); its workflows run all the"
                " same. Use a directory with a shorter path on a file system that supports sockets,"
                " or remove the file of that name, and open the engine again.",
                self._directory / SOCKET_FILE,
                error,
            )
            return
        self._server = server

    def close(self) -> None:
        """Remove the socket before the lock is released, when the next owner may create its own."""
        if self._server is not None:
            self._server.shut()

    async def wait_closed(self) -> None:
        if self._server is not None:
            await self._server.close()


class TelemetryService(Service):
    """Reports calls, step attempts and runs to the application's OpenTelemetry provider."""

    def __init__(self, core: Core, runner: StepRunner, client: Caller) -> None:
        load_propagators()  # The other modules would fail to import with a missing propagator.
        self._core = core
        self._runner = runner
        self.caller = TracingCaller(client)
        """Traces each call, and passes it to `client`."""
        self._runs = RunTelemetry(core.gate, lambda: core.corrections)

    def start(self) -> None:
        self._core.observe_appends(self._runs.on_append)
        self._runner.observe_attempts(self._runs.begin_attempt, self._runs.current_headers)

    def tick(self) -> None:
        if self._core.gate.shut:
            self._runs.drop_attempts()
