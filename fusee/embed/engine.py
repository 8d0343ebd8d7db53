"""`Engine`: durable workflows inside an application's own event loop."""

from __future__ import annotations

import asyncio
import functools
import os
from collections.abc import Iterable
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Literal, Self, TypeVar

import fusee
from fusee.base.checksum import hash128
from fusee.base.durations import seconds
from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    EngineError,
    OutcomeUnknown,
    UnknownWorkflow,
)
from fusee.base.limits import (
    ASYNC_STEPS_MAX,
    BLOCKED_AFTER_S,
    JOURNAL_BYTES_MAX,
    MEMORY_BYTES,
    OPERATIONS_MAX,
    SYNC_THREADS_MAX,
)
from fusee.base.names import check_id
from fusee.embed.arguments import (
    blocked_limit_s,
    check_settings,
    health_address_of,
    surroundings_of,
)
from fusee.embed.assembly import Assemble, Opening, assemble_directory, assemble_memory
from fusee.embed.calls import EngineCalls
from fusee.embed.handle import Run, RunClient
from fusee.embed.life import Life
from fusee.embed.options import StartOptions
from fusee.embed.programs import Registry
from fusee.io.surroundings import Surroundings
from fusee.io.wakeup import Wake, wake_loop
from fusee.record.kinds import Started
from fusee.sdk.retry import Duration
from fusee.sdk.workflow import Workflow

if TYPE_CHECKING:
    from fusee.admin.health_app import HealthApp
    from fusee.admin.health_server import HealthServer
    from fusee.embed.cluster import Cluster
    from fusee.embed.founding import Founding
    from fusee.embed.health import Observer

R = TypeVar("R")

MEMORY = ":memory:"
Wait = Literal["listening", "ready"]


class Engine(EngineCalls):
    """Runs workflows in this process, durably. Made by `Engine.open`, used with `async with`."""

    def __init__(
        self,
        assemble: Assemble,
        registry: Registry,
        *,
        drain_s: float = 10.0,
        sync_threads: int = SYNC_THREADS_MAX,
        async_steps: int = ASYNC_STEPS_MAX,
        on_stop: Literal["raise", "exit"] = "raise",
        has_admin: bool = True,
        blocked_after_s: float | None = BLOCKED_AFTER_S,
        surroundings: Surroundings | None = None,
        opening: Opening | None = None,
        health_address: tuple[str, int] | None = None,
        joins_group: bool = False,
        wait: Wait = "listening",
    ) -> None:
        self._assemble = assemble
        self._registry = registry
        self._drain_s = drain_s
        self._sync_threads = sync_threads
        self._async_steps = async_steps
        self._on_stop = on_stop
        self._has_admin = has_admin
        self._blocked_after_s = blocked_after_s
        self._surroundings = surroundings or Surroundings()
        self._life: Life | None = None
        self._opening = opening or Opening()
        self._health_address = health_address
        self._health_server: HealthServer | None = None
        self._options = StartOptions()
        self._joins_group = joins_group
        self._wait = wait
        self._founding: Founding | None = None
        """What opens an engine whose group may be founded later."""

    @staticmethod
    def open(
        path: str | os.PathLike[str],
        *,
        workflows: Iterable[Workflow[Any, Any]],
        drain: Duration = 10.0,
        sync_threads: int = SYNC_THREADS_MAX,
        async_steps: int = ASYNC_STEPS_MAX,
        memory_bytes: int = MEMORY_BYTES,
        journal_operations: int = OPERATIONS_MAX,
        journal_bytes: int = JOURNAL_BYTES_MAX,
        on_stop: Literal["raise", "exit"] = "raise",
        blocked_after: Duration | None = BLOCKED_AFTER_S,
        cluster: Cluster | None = None,
        health: str | bool = False,
        wait: Wait = "listening",
        step_processes: int | None = None,
    ) -> Engine:
        """Return an engine on a directory, or on ":memory:"; enter it to open it.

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

        Argument errors are raised here; entering raises `DirectoryLocked`, `DirectoryRefused` and
        `AcknowledgedDataLost`, and OSError where an address is taken.
        """
        check_settings(sync_threads, async_steps, on_stop, wait)
        around = surroundings_of(memory_bytes, journal_operations, journal_bytes, step_processes)
        opening = Opening()
        return Engine(
            _assemble(os.fspath(path), cluster, around, opening), Registry(workflows),
            drain_s=seconds(drain), sync_threads=sync_threads, async_steps=async_steps,
            on_stop=on_stop, blocked_after_s=blocked_limit_s(blocked_after), surroundings=around,
            opening=opening, health_address=health_address_of(health),
            joins_group=cluster is not None, wait=wait,
        )  # fmt: skip

    # ------------------------------------------------------------ life

    async def __aenter__(self) -> Self:
        if self._life is not None:
            raise EngineError("this engine was opened before; call Engine.open again")
        self._life = Life(
            asyncio.get_running_loop(),
            self._assemble,
            self._registry,
            self._surroundings,
            sync_threads=self._sync_threads,
            async_steps=self._async_steps,
            exit_on_stop=self._on_stop == "exit",
            has_admin=self._has_admin,
            blocked_after_s=self._blocked_after_s,
        )
        self._serve_health()
        try:
            await self._open(self._life)
        except BaseException:
            self._end_health()
            raise
        return self

    async def _open(self, life: Life) -> None:
        if not self._joins_group:
            await life.open()
            return
        # Loaded here: an engine that is alone has nobody to wait for.
        from fusee.embed.founding import Founding

        self._founding = Founding(life, self._opening)
        await self._founding.begin(is_ready=self._wait == "ready")

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self.close()

    async def close(self, drain: Duration | None = None) -> None:
        """Close: no new work, running step functions finish up to `drain`, then are cut off.

        Always returns, within one and a half times the drain, and a little later where the
        disk hangs. A function that is cut off is a crash re-run after the next open, not an
        attempt. Idempotent: who calls it second returns when the first does.

        The primary of a group hands over the lead first. All runs of the group wait for that, so
        functions get half of the drain; what is cut off runs again on the next primary.
        """
        if self._life is not None:
            try:
                if self._founding is not None:
                    await self._founding.end()
                await self._life.close(self._drain_s if drain is None else seconds(drain))
            finally:
                self._end_health()  # Last of all: probes are told that the engine closes.

    @property
    def stopped(self) -> BaseException | None:
        """What stopped the engine, None while it runs and after an ordinary close."""
        return None if self._life is None else self._life.stopped

    @property
    def life(self) -> Life:
        """The open parts of the engine, for the command line and for tests."""
        if self._life is None or not self._life.was_opened:
            raise EngineError("the engine is not open: use `async with Engine.open(...)`")
        return self._life

    # ------------------------------------------------------------ health

    @functools.cached_property
    def health(self) -> HealthApp:
        """The health of this engine as an ASGI application: `app.mount("/health", engine.health)`.

        Answers before the engine is opened, and after it is closed.
        """
        from fusee.admin.health_app import HealthApp

        return HealthApp(self._observer().look)

    def _observer(self, wake: Wake | None = None) -> Observer:
        # Loaded here: most engines are asked nothing, and need not pay for it.
        from fusee.embed.health import Observer

        return Observer(self._opening, lambda: self._life, self._surroundings.clock, wake)

    def _serve_health(self) -> None:
        if self._health_address is not None:
            from fusee.admin.health_server import HealthServer

            server = HealthServer(self._observer(wake_loop(asyncio.get_running_loop())).look)
            server.open(*self._health_address)
            self._health_server = server

    def _end_health(self) -> None:
        if self._health_server is not None:
            self._health_server.close()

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
        payload = definition.signature.check(args, kwargs)
        life = self.life if self._founding is None else await self._founding.opened()
        request_id = self._options.request_id or self._surroundings.entropy(16).hex()
        started = Started(
            definition.name,
            definition.version,
            payload,
            hash128(request_id.encode()),
            life.core.log.now_us(),
            self._surroundings.python,
            fusee.__version__,
            definition.retention_s,
            attributes=self._options.attributes,
        )
        codec = definition.signature.result_codec
        try:
            admitted = await life.client.start(
                workflow_id, started, self._options.policy, is_acknowledged=is_acknowledged
            )
        except (AlreadyRunning, AlreadyFinished) as error:
            error.run = Run(life.client, workflow_id, error.run.ordinal, codec)
            raise
        except OutcomeUnknown as error:
            error.request_id = request_id
            raise
        return Run(
            life.client,
            workflow_id,
            admitted.run.ordinal,
            codec,
            started_by_me=admitted.started_by_me,
            input_differs=admitted.input_differs,
        )

    def _client(self) -> RunClient:
        if self._founding is not None and not self._founding.is_over:
            return self._founding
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
    path: str, cluster: Cluster | None, surroundings: Surroundings, opening: Opening
) -> Assemble:
    if not path:
        raise ValueError("the path of the engine's directory is empty")
    if cluster is None:
        if path == MEMORY:
            return assemble_memory
        return functools.partial(assemble_directory, Path(path))
    if path == MEMORY:
        raise ValueError("a replica of a cluster needs a directory: its promises must survive it")
    # Loaded here: an engine that is alone needs neither sockets nor TLS.
    from fusee.embed.membership import assemble_member

    return functools.partial(assemble_member, Path(path), cluster, surroundings, opening)
