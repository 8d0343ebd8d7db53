"""The services of an open engine, and the list that says which ones it has.

To add a part that lives as long as the engine, write a `Service` and add it to `services_of`.
"""

from __future__ import annotations

import sys
from functools import partial
from typing import TYPE_CHECKING

from fusee.base.durations import seconds
from fusee.base.errors import EngineError
from fusee.io.wal.maintenance import LogMaintenance
from fusee.runtime.admin_target import OwnerTarget, serve
from fusee.runtime.service import Service
from fusee.runtime.store_sync.backpressure import StoreBackpressure
from fusee.runtime.store_sync.feeder import StoreFeeder
from fusee.runtime.store_sync.marks import MarkScheduler
from fusee.runtime.watchdog import Watchdog
from fusee.sdk.current import CURRENT
from fusee.telemetry import has_provider

if TYPE_CHECKING:
    from pathlib import Path

    from fusee.admin.socket.server import AdminServer
    from fusee.executor.attempt import Attempt
    from fusee.executor.runner import StepRunner
    from fusee.node.admin.request_bridge import RequestBridge
    from fusee.runtime.backends.roles import RoleController
    from fusee.runtime.lifecycle import Runtime
    from fusee.runtime.store_sync.startup import OpenedStore


def services_of(life: Runtime) -> list[Service]:
    """Return the services of an engine whose core is wired, in the order in which they start."""
    assembly, config = life.assembly, life.config
    services: list[Service] = [WorkerProcessService(life.runner)]
    if assembly.stored is not None:
        services.append(RunStoreService(life, assembly.stored))
    elif life.member is not None:
        services.append(FollowerService(life.member))
    services.append(LogMaintenanceService(life))
    if config.blocked_after is not None:
        services.append(WatchdogService(life, seconds(config.blocked_after)))
    if assembly.directory is not None and life.has_admin:
        services.append(AdminSocketService(life, assembly.directory.path))
    if assembly.membership is not None and assembly.membership.requests is not None:
        services.append(RemoteRequestService(life, assembly.membership.requests))
    if life.wants_metrics:
        services.append(metrics_service(life))
    if config.telemetry and has_provider():
        services.append(TelemetryService(life))
    return services


def metrics_service(life: Runtime) -> Service:
    """Return the service that measures an engine. Most engines never import it."""
    from fusee.runtime.metrics_service import MetricsService

    return MetricsService(life)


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


class FollowerService(Service):
    """Follows the group for a member without a run store; `RunStoreService` does it otherwise."""

    def __init__(self, member: RoleController) -> None:
        self._member = member

    def tick(self) -> None:
        self._member.look(is_slowed=False)


class RunStoreService(Service):
    """Keeps the run store up to date, and a backup's run table with it."""

    _filing: StoreFeeder

    def __init__(self, life: Runtime, stored: OpenedStore) -> None:
        self._life = life
        self._first_store = stored

    def start(self) -> None:
        """Begin to feed the store that the engine was opened with."""
        self._feed(self._first_store)
        del self._first_store  # Another replica's store may take its place.

    def tick(self) -> None:
        """Follow the group, and hand what is committed to the store."""
        member = self._life.member
        if member is not None:
            if self._life.assembly.has_new_store and member.steps_back():
                self._exchange_store(member)
            member.look(is_slowed=self._filing.slowing.is_slowed)
        self._filing.look()

    def close(self) -> None:
        """Make the store durable. If its disk hangs, the directory stays locked."""
        try:
            self._filing.close()
        finally:
            self._life.assembly.withhold_for(self._filing.store)

    def _exchange_store(self, member: RoleController) -> None:
        """The group has moved on without this replica: go on with the store of another one."""
        self._filing.close(is_replaced=True)
        stored = self._life.assembly.exchange_store()
        member.roles.begin_anew(stored.index)
        self._feed(stored)

    def _feed(self, stored: OpenedStore) -> None:
        life = self._life
        assembly, node, member, loop = life.assembly, life.assembly.node, life.member, life.loop
        self._filing = life.filing = StoreFeeder(
            life.core,
            stored,
            loop,
            life.surroundings,
            life.wake_loop,
            memory_bytes=life.config.memory_bytes,
            code=life.registry.code,
            read=node.read,
            known_op=(lambda: node.committed_op) if member is None else member.roles.storable_op,
            slowing=StoreBackpressure(loop, node.slow, assembly.note_stuck),
            on_savepoint=assembly.note_savepoint,
            at_mark=partial(assembly.come_to_mark, stored.store_op),
            marking=MarkScheduler(
                node, stored.index, loop, assembly.mark_bytes, assembly.wants_mark
            ),
            is_ours=life.is_ours,
        )
        life.here.finding = self._filing.finding


class LogMaintenanceService(Service):
    """Prepares segments of a standalone log, and watches the free space of its disk."""

    def __init__(self, life: Runtime) -> None:
        self._upkeep = LogMaintenance(
            life.assembly.log,
            life.loop,
            life.surroundings,
            life.wake_loop,
            life.assembly.node.stop,
            life.note_space,
        )

    def tick(self) -> None:
        self._upkeep.look()

    def close(self) -> None:
        self._upkeep.close()


class WatchdogService(Service):
    """Warns about code that blocks the application's loop."""

    _watchdog: Watchdog

    def __init__(self, life: Runtime, blocked_after_s: float) -> None:
        self._life = life
        self._blocked_after_s = blocked_after_s

    def start(self) -> None:
        life = self._life
        self._watchdog = Watchdog(
            life.core.watch, life.surroundings, self._blocked_after_s, life.wake_loop
        )

    def close(self) -> None:
        self._watchdog.close()


class AdminSocketService(Service):
    """Answers the `fusee` command at `owner.sock`."""

    def __init__(self, life: Runtime, directory: Path) -> None:
        self._life = life
        self._directory = directory
        self._server: AdminServer | None = None

    def start(self) -> None:
        self._server = serve(self._life, self._directory)

    def close(self) -> None:
        """Remove the socket before the lock goes: the next owner makes a socket of its own."""
        if self._server is not None:
            self._server.shut()

    async def wait_closed(self) -> None:
        if self._server is not None:
            await self._server.close()


class RemoteRequestService(Service):
    """Answers `fusee runs --seed`, whose requests come in at the replica's port."""

    def __init__(self, life: Runtime, bridge: RequestBridge) -> None:
        self._life = life
        self._bridge = bridge

    def start(self) -> None:
        self._bridge.listen(self._life.loop, OwnerTarget(self._life).answer)


class TelemetryService(Service):
    """Reports calls, step attempts and runs to the application's OpenTelemetry provider."""

    def __init__(self, life: Runtime) -> None:
        # Imported here: these modules need OpenTelemetry, which is an extra.
        from fusee.telemetry.calls import TracingCaller
        from fusee.telemetry.runs import RunTelemetry

        self._life = life
        self._caller = TracingCaller(life.client)
        self._runs = RunTelemetry(life.core.gate)

    def start(self) -> None:
        self._life.client = self._caller
        self._life.core.on_append = self._runs.on_append
        self._life.runner.prepare_context = self._prepare_context

    def tick(self) -> None:
        if self._life.core.gate.shut:
            self._runs.drop_attempts()

    def _prepare_context(self, attempt: Attempt) -> None:
        CURRENT.set(attempt)
        self._runs.begin_attempt(attempt)
