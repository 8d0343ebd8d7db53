"""`Engine`: durable workflows inside an application's own event loop."""

from __future__ import annotations

import asyncio
import functools
import os
from collections.abc import Iterable
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self, TypeVar

from msgspec import UNSET, UnsetType

from fusee.api.requests import Caller, Start
from fusee.base.addresses import HEALTH_PORT, split_address
from fusee.base.checksum import hash128
from fusee.base.durations import seconds
from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    DirectoryLocked,
    EncodeError,
    EngineError,
    OutcomeUnknown,
    UnknownWorkflow,
)
from fusee.base.format_levels import INITIAL_LEVEL, NEWEST_LEVEL, call_at_level
from fusee.base.names import check_id
from fusee.embed.arguments import resolve_config
from fusee.embed.calls import EngineCalls
from fusee.embed.loop_bridge import NOT_OPEN, LoopBridge
from fusee.embed.options import StartOptions
from fusee.embed.run_handle import Run
from fusee.embed.sync import SyncEngine
from fusee.io.host.environment import Environment
from fusee.io.host.wakeup import Wake, wake_loop
from fusee.runtime.backends.standalone import (
    OpenParameters,
    assemble_directory,
    assemble_memory,
)
from fusee.runtime.config import MEMORY, EngineConfig, OnStop, StrPath, Wait
from fusee.runtime.lifecycle import Assemble, Runtime
from fusee.runtime.systemd import SystemdNotifier
from fusee.sdk.registry import Registry
from fusee.sdk.retry import Duration
from fusee.sdk.workflow import Workflow

if TYPE_CHECKING:
    from fusee.admin.health.asgi import HealthApp
    from fusee.admin.health.server import HealthServer
    from fusee.runtime.backends.bootstrap import PendingOpen
    from fusee.runtime.cluster import Cluster
    from fusee.runtime.health import HealthMonitor

R = TypeVar("R")


class _OpenState:
    """What opening creates. Views from `options(...)` share it, even if they were made before."""

    def __init__(self) -> None:
        self.life: Runtime | None = None
        self.founding: PendingOpen | None = None
        """What opens an engine whose group may be founded later."""
        self.systemd: SystemdNotifier | None = None
        self.health_server: HealthServer | None = None
        self.bridge = LoopBridge()


class Engine(EngineCalls):
    """Runs workflows in this process, durably.

    Create it with `Engine.open`, and enter it with `async with`. Code without an event loop enters
    it with `with`, and makes its calls through `engine.sync`.
    """

    def __init__(
        self,
        assemble: Assemble,
        registry: Registry,
        config: EngineConfig | None = None,
        *,
        has_admin: bool = True,
        surroundings: Environment | None = None,
        opening: OpenParameters | None = None,
        joins_group: bool = False,
    ) -> None:
        self.config = config or EngineConfig()
        """The settings in force, from the arguments, the environment, the file and the defaults."""
        self._assemble = assemble
        self._registry = registry
        self._has_admin = has_admin
        self._surroundings = surroundings or Environment()
        self._state = _OpenState()
        self._opening = opening or OpenParameters()
        self._has_health_app = False
        self._options = StartOptions()
        self._joins_group = joins_group

    @staticmethod
    def open(
        path: StrPath | UnsetType = UNSET,
        *,
        workflows: Iterable[Workflow[Any, Any]],
        config: StrPath | EngineConfig | None = None,
        drain: Duration | UnsetType = UNSET,
        sync_threads: int | UnsetType = UNSET,
        async_steps: int | UnsetType = UNSET,
        step_processes: int | UnsetType | None = UNSET,
        memory_bytes: int | UnsetType = UNSET,
        journal_operations: int | UnsetType = UNSET,
        journal_bytes: int | UnsetType = UNSET,
        on_stop: OnStop | UnsetType = UNSET,
        blocked_after: Duration | UnsetType | None = UNSET,
        cluster: Cluster | None = None,
        health: str | bool | UnsetType = UNSET,
        wait: Wait | UnsetType = UNSET,
        systemd_notify: bool | UnsetType = UNSET,
        accept_unknown_workflows: bool | UnsetType = UNSET,
        telemetry: bool | UnsetType = UNSET,
    ) -> Engine:
        """Return an engine on a directory, or on ":memory:"; enter it to open it.

        Without `path`, every setting that is not an argument comes from the `FUSEE_*` variables,
        then from `fusee.toml`, then from its default (docs/configuration.md). With `path`, no file
        and no variable is read unless `config` is given too.

        config: the file to read, or an `EngineConfig` to use instead of file and variables.
        workflows: those that it can start, and replay.
        drain: how long closing waits for step functions, default 10 s.
        sync_threads, async_steps: how many step functions run at a time, default 32 and 1,000.
        step_processes: how many worker processes run steps with `process=True`, default one for
            each CPU that this process may use.
        memory_bytes: what runs may take, estimated, default 512 MiB. Above it some that wait leave,
            and come back by replay.
        journal_operations, journal_bytes: beyond them a run is held, default 100,000 and 256 MiB.
        on_stop: what follows when the engine stops, as after a failed write. With "raise" the
            process goes on: waiting and later calls raise `EngineStopped`, `stopped` has the cause,
            and the application should end. "exit" ends the process at once, with code 70.
        blocked_after: how long code may keep the event loop before a warning shows its stack,
            default 2 s. None warns never.
        cluster: makes it one replica of a group; see `Cluster`.
        health: where probes are answered by HTTP, "host:port", from before the log is read until
            the engine is closed. True is 127.0.0.1:7003. See also `Engine.health`.
        wait: with "ready" entering waits until the group answers calls, however long. With
            "listening" calls wait instead, 30 s at most: then `NotInitialised` or `NoQuorum`.
        systemd_notify: report readiness and feed the watchdog of a `Type=notify` unit.
        telemetry: False keeps the engine out of the application's OpenTelemetry provider.
        accept_unknown_workflows: during a rolling deploy, accept a start that another replica has
            the code for, and hold the run until such a replica leads (docs/cluster.md).

        Argument errors and `ConfigError` are raised here. Entering raises `DirectoryLocked`,
        `DirectoryRefused` and `AcknowledgedDataLost`, and OSError where an address is taken.
        """
        settings, cluster = resolve_config(
            config,
            cluster,
            dir=path,
            drain=drain,
            sync_threads=sync_threads,
            async_steps=async_steps,
            step_processes=step_processes,
            memory_bytes=memory_bytes,
            journal_operations=journal_operations,
            journal_bytes=journal_bytes,
            on_stop=on_stop,
            blocked_after=blocked_after,
            health=health,
            wait=wait,
            systemd_notify=systemd_notify,
            telemetry=telemetry,
            accept_unknown_workflows=accept_unknown_workflows,
        )
        surroundings, opening = Environment(), OpenParameters()
        return Engine(
            _assemble(os.fspath(settings.dir), cluster, surroundings, opening),
            Registry(workflows),
            settings,
            surroundings=surroundings,
            opening=opening,
            joins_group=cluster is not None,
        )

    # ------------------------------------------------------------ life

    async def __aenter__(self) -> Self:
        if self._state.life is not None:
            raise EngineError("this engine was opened before; call Engine.open again")
        loop = asyncio.get_running_loop()
        self._state.bridge.attach(loop)
        self._state.life = Runtime(
            loop,
            self._assemble,
            self._registry,
            self.config,
            self._surroundings,
            has_admin=self._has_admin,
        )
        if self._has_health_app or self.config.health is not False:
            self._state.life.enable_metrics()
        self._serve_health()
        if self.config.systemd_notify:
            self._state.systemd = SystemdNotifier(loop, lambda: self.stopped is not None)
            self._state.systemd.report_opening()
        try:
            await self._open(self._state.life)
        except BaseException as error:
            self._end_reports()
            if isinstance(error, DirectoryLocked):  # Nothing was opened, so it may be tried again.
                self._state.life = self._state.founding = None
                self._state.bridge.attach(None)
            raise
        if self._state.systemd is not None:
            self._state.systemd.report_ready()
        return self

    async def _open(self, life: Runtime) -> None:
        if not self._joins_group:
            await life.open()
            return
        # Loaded here: an engine that is alone has nobody to wait for.
        from fusee.runtime.backends.bootstrap import PendingOpen

        self._state.founding = PendingOpen(life, self._opening)
        await self._state.founding.begin(is_ready=self.config.wait == "ready")

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self.close()

    def __enter__(self) -> Self:
        self.sync.open()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.sync.close()

    @property
    def sync(self) -> SyncEngine:
        """The same calls in blocking form, for threads that run no event loop."""
        return SyncEngine(self, self._state.bridge)

    async def close(self, drain: Duration | None = None) -> None:
        """Close: no new work, running step functions finish up to `drain`, then are cut off.

        Always returns, within one and a half times the drain, and a little later where the
        disk hangs. A function that is cut off is a crash re-run after the next open, not an
        attempt. Idempotent: who calls it second returns when the first does.

        The primary of a group hands over the lead first. All runs of the group wait for that, so
        functions get half of the drain; what is cut off runs again on the next primary.
        """
        if self._state.life is not None:
            if self._state.systemd is not None:
                self._state.systemd.report_closing()
            try:
                if self._state.founding is not None:
                    await self._state.founding.end()
                await self._state.life.close(seconds(self.config.drain if drain is None else drain))
            finally:
                self._end_reports()  # Last of all: probes are told that the engine closes.

    @property
    def stopped(self) -> BaseException | None:
        """What stopped the engine, None while it runs and after an ordinary close."""
        return None if self._state.life is None else self._state.life.stopped

    @property
    def life(self) -> Runtime:
        """The open parts of the engine, for the command line and for tests."""
        if self._state.life is None or not self._state.life.was_opened:
            raise EngineError(NOT_OPEN)
        return self._state.life

    # ------------------------------------------------------------ health

    @functools.cached_property
    def health(self) -> HealthApp:
        """The health of this engine as an ASGI application: `app.mount("/health", engine.health)`.

        Answers before the engine is opened, and after it is closed. Without `health=`, the engine
        measures its runs and steps from the first use of this property.
        """
        from fusee.admin.health.asgi import HealthApp

        self._has_health_app = True
        if (life := self._state.life) is not None:
            if asyncio._get_running_loop() is life.loop:  # pyright: ignore[reportPrivateUsage]
                life.enable_metrics()
            else:
                life.wake_loop(life.enable_metrics)
        return HealthApp(self._observer().look)

    def _observer(self, wake: Wake | None = None) -> HealthMonitor:
        # Loaded here: most engines are asked nothing, and need not pay for it.
        from fusee.runtime.health import HealthMonitor

        return HealthMonitor(
            self._opening, lambda: self._state.life, self._surroundings.clock, wake
        )

    def _serve_health(self) -> None:
        if (health := self.config.health) is not False:
            from fusee.admin.health.server import HealthServer

            server = HealthServer(self._observer(wake_loop(asyncio.get_running_loop())).look)
            server.open(*split_address("127.0.0.1" if health is True else health, HEALTH_PORT))
            self._state.health_server = server

    def _end_reports(self) -> None:
        if self._state.health_server is not None:
            self._state.health_server.close()
        if self._state.systemd is not None:
            self._state.systemd.close()

    # ------------------------------------------------------------ calls

    async def _start(
        self,
        workflow: Workflow[Any, R],
        workflow_id: str,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        *,
        is_acknowledged: bool,
    ) -> Run[R]:
        definition = self._registered(workflow)
        check_id(workflow_id, what="workflow ID")
        check = definition.signature.check
        if self._state.founding is not None and not self._state.founding.is_over:
            # Refuse at once what no format level accepts; the wait for the group may be long.
            try:
                check(args, kwargs)
            except EncodeError:
                call_at_level(INITIAL_LEVEL, check, args, kwargs)
        life = self.life if self._state.founding is None else await self._state.founding.opened()
        level = life.core.log.format_level  # Not known before the group exists.
        if level < NEWEST_LEVEL:
            payload = call_at_level(level, check, args, kwargs)
        else:
            payload = check(args, kwargs)
        request_id = self._options.request_id or self._surroundings.entropy(16).hex()
        policy = self._options.policy
        request = Start(
            workflow_id,
            definition.name,
            definition.version,
            payload,
            hash128(request_id.encode()),
            policy.on_conflict,
            policy.reuse,
            self._options.attributes,
            definition.retention_s,
            is_acknowledged,
        )
        codec = definition.signature.result_codec
        try:
            began = await life.client.call(request)
        except (AlreadyRunning, AlreadyFinished) as error:
            error.run = Run(life.client, workflow_id, error.run.ordinal, codec)
            raise
        except OutcomeUnknown as error:
            error.request_id = request_id
            raise
        return Run(
            life.client,
            workflow_id,
            began.ordinal,
            codec,
            started_by_me=began.started_by_me,
            input_differs=began.input_differs,
        )

    def _client(self) -> Caller:
        if self._state.founding is not None and not self._state.founding.is_over:
            return self._state.founding
        return self.life.client

    def _registered(self, workflow: Workflow[Any, Any]) -> Workflow[Any, Any]:
        if not isinstance(workflow, Workflow):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(
                f"start takes a function decorated with @fusee.workflow, not {workflow!r}"
            )
        version = self._options.version or workflow.version
        found = self._registry.find(workflow.name, version)
        if found is None:
            self._registry.newest(workflow.name)  # Says so when the name itself is unknown.
            known = ", ".join(self._registry.versions(workflow.name))
            raise UnknownWorkflow(
                f"workflow {workflow.name}@{version} is not registered (registered: {known})"
            )
        if found is not workflow and found.is_replaced_by(workflow):
            raise UnknownWorkflow(
                f"{workflow.name}@{version} was defined anew since the engine was opened, which"
                " would run the old code: close the engine, and open it with the new definition"
            )
        return found


def _assemble(
    path: str, cluster: Cluster | None, surroundings: Environment, opening: OpenParameters
) -> Assemble:
    if cluster is None:
        if path == MEMORY:
            return assemble_memory
        return functools.partial(assemble_directory, Path(path))
    # Loaded here: an engine that is alone needs neither sockets nor TLS.
    from fusee.runtime.backends.replicated import assemble_member

    return functools.partial(assemble_member, Path(path), cluster, surroundings, opening)
