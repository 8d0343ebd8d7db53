"""The list of an open engine's services, and the small services that have no module of their own.

To add a part that lives as long as the engine, write a `Service` and add it to `services_of`. A
service that only one kind of backend needs goes into that backend's `create_services`.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from fusee.base.durations import seconds
from fusee.base.errors import EngineError
from fusee.base.logging import logger
from fusee.runtime.late_imports import LateImportService, missing_modules
from fusee.runtime.service import Service
from fusee.runtime.watchdog import Watchdog
from fusee.sdk.current import CURRENT
from fusee.telemetry import has_provider

if TYPE_CHECKING:
    from pathlib import Path

    from fusee.admin.handler import AdminTarget
    from fusee.admin.socket.server import AdminServer
    from fusee.executor.attempt import Attempt
    from fusee.executor.runner import StepRunner
    from fusee.runtime.lifecycle import Runtime

LOGGER = logger("fusee.admin")


def services_of(runtime: Runtime) -> list[Service]:
    """Return the services of an engine whose core is wired, in the order in which they start."""
    backend, config = runtime.backend, runtime.config
    services = [WorkerProcessService(runtime.runner), *backend.create_services(runtime)]
    if config.backup is not None:
        # Imported here because most engines have no backup.
        from fusee.runtime.archive_service import ArchiveService

        services.append(ArchiveService(runtime, config.backup))
    if config.blocked_after is not None:
        services.append(WatchdogService(runtime, seconds(config.blocked_after)))
    if backend.directory is not None and runtime.has_admin:
        services.append(AdminSocketService(runtime, backend.directory.path))
    if runtime.wants_metrics:
        services.append(metrics_service(runtime))
    if config.telemetry and has_provider():
        services.append(TelemetryService(runtime))
    if missing_modules():
        services.append(LateImportService(runtime.loop))
    return services


def metrics_service(runtime: Runtime) -> Service:
    """Return the service that measures an engine. Most engines never import it."""
    from fusee.runtime.metrics_service import MetricsService

    return MetricsService(runtime)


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


class WatchdogService(Service):
    """Warns about code that blocks the application's loop."""

    _watchdog: Watchdog

    def __init__(self, runtime: Runtime, blocked_after_s: float) -> None:
        self._runtime = runtime
        self._blocked_after_s = blocked_after_s

    def start(self) -> None:
        runtime = self._runtime
        self._watchdog = Watchdog(
            runtime.core.watch, runtime.environment, self._blocked_after_s, runtime.wake_loop
        )

    def close(self) -> None:
        self._watchdog.close()


class AdminSocketService(Service):
    """Answers the `fusee` command at `owner.sock`."""

    def __init__(self, runtime: Runtime, directory: Path) -> None:
        self._runtime = runtime
        self._directory = directory
        self._server: AdminServer | None = None

    def start(self) -> None:
        """Listen at the socket. A failure is logged, and the engine opens without it."""
        # Imported here because an engine in memory has no socket.
        from fusee.admin.socket.address import SOCKET_FILE
        from fusee.admin.socket.server import AdminServer

        server = AdminServer(self._directory, self._make_target)
        try:
            server.open()
        except (OSError, NotImplementedError) as error:
            server.shut()
            LOGGER.warning(
                "%s: the fusee command cannot reach this engine (%s); its workflows run all the"
                " same. Use a directory with a shorter path on a file system that supports sockets,"
                " or remove the file of that name, and open the engine again.",
                self._directory / SOCKET_FILE,
                error,
            )
            return
        self._server = server

    def _make_target(self) -> AdminTarget:
        from fusee.runtime.admin_target import OwnerTarget  # A late import (LI-1).

        return OwnerTarget(self._runtime)

    def close(self) -> None:
        """Remove the socket before the lock is released, when the next owner may create its own."""
        if self._server is not None:
            self._server.shut()

    async def wait_closed(self) -> None:
        if self._server is not None:
            await self._server.close()


class TelemetryService(Service):
    """Reports calls, step attempts and runs to the application's OpenTelemetry provider."""

    def __init__(self, runtime: Runtime) -> None:
        # Imported here: these modules need OpenTelemetry, which is an extra.
        from fusee.telemetry.propagators import load_propagators

        load_propagators()  # The other modules would fail to import with a missing propagator.
        from fusee.telemetry.calls import TracingCaller
        from fusee.telemetry.runs import RunTelemetry

        self._runtime = runtime
        self._caller = TracingCaller(runtime.client)
        self._runs = RunTelemetry(runtime.core.gate)

    def start(self) -> None:
        self._runtime.client = self._caller
        self._runtime.core.observe_appends(self._runs.on_append)
        self._runtime.runner.prepare_context = self._prepare_context

    def tick(self) -> None:
        if self._runtime.core.gate.shut:
            self._runs.drop_attempts()

    def _prepare_context(self, attempt: Attempt) -> None:
        CURRENT.set(attempt)
        self._runs.begin_attempt(attempt)
