"""The backend of an engine that is a worker or a client of a server."""

import asyncio
import os
import socket
from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from fusee.base.addresses import parse_server_url
from fusee.base.errors import EngineError
from fusee.base.fleets import DEFAULT_FLEET
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.limits import SHARD_COUNT, WORKER_WORKFLOWS_MAX
from fusee.base.version import __version__
from fusee.engine.runs.run_table import RunTable
from fusee.log.archive_hold import ArchiveHold
from fusee.record.kinds import RETENTION_S
from fusee.runtime.backends.interface import BackendKind, GetDeployFiles
from fusee.runtime.backends.standalone import SEAL_SLOW_S, OpenProgress
from fusee.runtime.service import Service
from fusee.runtime.store_sync.eviction import EvictionScanner
from fusee.wire.hello import TEXT_MAX
from fusee.wire.worker_messages import WORKER_FORMAT, WorkerHello
from fusee.worker.commit_log import RemoteCommitLog
from fusee.worker.connection_check import ConnectionCheck
from fusee.worker.controller import WorkerController
from fusee.worker.hang_monitor import HangMonitor
from fusee.worker.link import ServerLink
from fusee.worker.renewal import renew_at_server
from fusee.worker.run_index import RemoteIndex
from fusee.worker.sockets import SocketConnector
lazy from fusee.base.clock import Clock
lazy from fusee.base.measurements import Measurements
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.engine.scheduler import RunScheduler
lazy from fusee.io.disk.directory import Directory
lazy from fusee.io.host.environment import Environment
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.log.device import Device
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.replay.deploy_check import DeployCheck
lazy from fusee.runtime.config import EngineConfig
lazy from fusee.runtime.lifecycle import OpenBackend
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.sdk.registry import Registry
lazy from fusee.step_worker.renewer_process import Route
lazy from fusee.worker.transport import Connector


def worker_opener(
    config: EngineConfig,
    registry: Registry,
    environment: Environment,
    opening: OpenProgress,
    *,
    cipher: Cipher | None = None,
) -> OpenBackend:
    """Return the function that connects to the server whose URL is in `config.dir`.

    Raises `ConfigError` or `TlsRefused`.
    """
    url = parse_server_url(os.fspath(config.dir))
    assert url is not None, "the caller has checked it"
    connector = SocketConnector(url, config.worker)
    opening.tls = connector.tls
    return partial(
        open_worker_backend,
        connector,
        registry,
        config,
        environment,
        opening,
        cipher=cipher,
        is_tcp=not url.is_unix,
        routes=[partial(renew_at_server, url, config.worker, at) for at in url.addresses],
    )


async def open_worker_backend(
    connector: Connector,
    registry: Registry,
    config: EngineConfig,
    environment: Environment,
    opening: OpenProgress,
    clock: Clock,
    wake: Wake,
    *,
    cipher: Cipher | None = None,
    is_tcp: bool = False,
    routes: Sequence[Route] = (),
) -> WorkerBackend:
    """Try to reach a server, and return the backend of a worker, or without workflows a client.

    Raises `EngineError` if the server can never admit this engine.
    """
    hello = _hello_of(registry, config, environment)
    if cipher is not None:
        begins, key_ids = not config.defer_encryption, list(cipher.key_ids)
        hello = replace(hello, has_key=True, begins_encryption=begins, key_ids=key_ids)
    check = None
    if is_tcp:
        check = ConnectionCheck(connector, opening.tls, hello)
        hello = replace(hello, checks_connections=True)
    link = ServerLink(connector, hello, environment, check)
    opening.server_trouble = lambda: link.trouble
    await link.open(waits=config.wait == "ready")
    opening.group_id = link.group_id
    backend = WorkerBackend(link, hello, opening)
    backend.routes = routes
    return backend


def _hello_of(registry: Registry, config: EngineConfig, environment: Environment) -> WorkerHello:
    names = dict.fromkeys(name for name, _ in registry.code)
    code = [(name, version) for name in names for version in registry.versions(name)]
    code += registry.runnable[len(code) :]  # The built-in workflows.
    if len(code) > WORKER_WORKFLOWS_MAX:
        raise EngineError(f"a worker may have at most {WORKER_WORKFLOWS_MAX:,} workflow versions")
    name = config.worker.name or f"{socket.gethostname()}:{os.getpid()}"
    worker_id = environment.entropy(16)
    hello = WorkerHello(
        WORKER_FORMAT, worker_id, name[:TEXT_MAX], __version__, NEWEST_LEVEL, bool(code), code
    )
    hello = replace(
        hello, is_host=environment.is_host, build=config.build, application=config.application or ""
    )
    if code and config.fleet not in (None, DEFAULT_FLEET):
        hello = replace(hello, fleet=config.fleet)
    retentions_s = {(one.name, one.version): one.retention_s for one in registry}
    return replace(hello, retentions_s=[retentions_s.get(one, RETENTION_S) for one in code])


class WorkerBackend:
    """The `Backend` of a worker or client. It has no directory; the server has the data."""

    seal_delay_s = SEAL_SLOW_S
    reports: tuple[str, ...] = ()
    yield_gil: Callable[[], None] | None = None
    directory: Directory | None = None
    device: Device | None = None
    routes: Sequence[Route] = ()

    def __init__(self, link: ServerLink, hello: WorkerHello, opening: OpenProgress) -> None:
        self.kind = BackendKind.WORKER if hello.takes_shards else BackendKind.CLIENT
        self.link = link
        self.node = RemoteCommitLog(link)
        self.index = RemoteIndex(link, asyncio.get_running_loop(), self.node.advance_time)
        self.table = RunTable(SHARD_COUNT, self.index)
        self.archive_hold = ArchiveHold()
        self._hello = hello
        self._opening = opening
        self._controller: WorkerController | None = None
        self._has_started = False

    async def check_deploy(self, check: DeployCheck | None, files: GetDeployFiles) -> None:
        """Do nothing: a worker checks during its sessions."""

    def create_controller(self, parts: EngineParts) -> WorkerController:
        """See `Backend.create_controller`."""
        self._controller = WorkerController(parts, self.link, self.node, self.index, self._hello)
        return self._controller

    def create_services(self, parts: EngineParts, local: LocalDispatcher) -> list[Service]:
        """See `Backend.create_services`."""
        assert self._controller is not None
        eviction = partial(
            EvictionScanner,
            parts.scheduler,
            parts.loop,
            parts.environment,
            parts.config.memory_bytes,
            lambda: None,
            parts.pump.guarded,
        )
        clock = parts.environment.clock
        services: list[Service] = [
            WorkerService(
                parts.scheduler,
                self.node,
                self._controller,
                self.link,
                self._opening,
                clock,
                eviction,
            )
        ]
        if self._hello.takes_shards:
            monitor = HangMonitor(
                parts.core,
                parts.runner,
                self.link,
                self._hello.worker_id,
                loop=parts.loop,
                sampler=parts.sampler,
                exit_after=parts.config.worker.exit_after,
            )
            services.append(monitor)
        return services

    def start(self, parts: EngineParts) -> None:
        """Pass the link's events to the engine. Runs resume when the server grants their shards."""
        assert self._controller is not None
        self.link.start(self._controller)
        self._has_started = True

    def measure(self, measurements: Measurements) -> None:
        """Do nothing: the server measures its log."""

    def is_disk_hung(self) -> bool:
        """Return False: the server has the disk."""
        return False

    def is_drained(self) -> bool:
        """Return False: only a replica can be drained."""
        return False

    def status(self) -> None:
        """Return None: a worker is no replica."""

    def note_failure(self, cause: BaseException | None) -> None:
        """Do nothing: a worker keeps no state that a later engine could read."""

    def release(self) -> None:
        """Give back the leases, and close the connection."""
        if self._controller is None or not self._has_started:
            self.link.close()
        elif not self._controller.is_forked:
            self._controller.shards.release_rest()
            self.link.finish()


class WorkerService(Service):
    """Takes idle and finished runs out of memory, and does the worker's other background work."""

    eviction: EvictionScanner

    def __init__(
        self,
        scheduler: RunScheduler,
        log: RemoteCommitLog,
        controller: WorkerController,
        link: ServerLink,
        opening: OpenProgress,
        clock: Clock,
        create_eviction: Callable[[], EvictionScanner],
    ) -> None:
        self._scheduler = scheduler
        self._log = log
        self._clock = clock
        self._create_eviction = create_eviction
        self._controller = controller
        self._link = link
        self._opening = opening
        self._seen_ticket = 0

    def start(self) -> None:
        self.eviction = self._create_eviction()

    def tick(self) -> None:
        log = self._log
        self.eviction.release_stored()
        if log.committed != self._seen_ticket:
            self._seen_ticket = log.committed
            self.eviction.schedule()
        self.eviction.check_budget(log.bytes_flushed)
        self._controller.holds.check()
        self._opening.group_id = self._link.group_id
        if self._opening.tls is not None:
            self._opening.tls.tick(self._clock.wall_us() / 1e6)

    def close(self) -> None:
        self.eviction.close()

    async def wait_closed(self) -> None:
        if not self._controller.is_forked:
            await self._link.wait_closed()
