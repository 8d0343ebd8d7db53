"""`Server`: open a data directory for workers, alone or as one member of a group."""

import os
from collections.abc import Awaitable
from dataclasses import replace
from pathlib import Path
from types import TracebackType
from typing import Any, Self, cast

from msgspec import UNSET, UnsetType

from fusee.base.addresses import SERVER_PORT, is_loopback, join_address, split_address
from fusee.base.durations import to_us
from fusee.base.errors import ConfigError
from fusee.base.logging import logger
from fusee.embed.arguments import resolve_config
from fusee.embed.engine import Engine, backend_opener
from fusee.io.host.cpus import usable_cpus
from fusee.io.host.environment import Environment
from fusee.io.net.tls import Tls, TlsFiles
from fusee.runtime.backends.standalone import OpenProgress, StandaloneBackend
from fusee.runtime.config import (
    MEMORY,
    EngineConfig,
    ServerConfig,
    StrPath,
    check_config,
    tls_files_of,
)
from fusee.runtime.service import Service
from fusee.runtime.shared_settings import settings_of_server
from fusee.sdk.registry import Registry
from fusee.server.backend import ServerBackend
from fusee.server.leases import LeaseTiming
from fusee.server.listener import WorkerListener
from fusee.wire.worker_messages import SERVER_SOCKET_FILE
lazy from fusee.base.clock import Clock
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.runtime.backends.replicated import ReplicatedBackend
lazy from fusee.runtime.cluster import Cluster
lazy from fusee.runtime.lifecycle import Runtime
lazy from fusee.server.coordinator import Coordinator

LOGGER = logger("fusee.server")


class Server:
    """What `fusee server` runs. Create it with `Server.open`, and enter it with `async with`.

    It is not a public API: applications start the command.
    """

    def __init__(
        self, config: EngineConfig, cluster: Cluster | None, environment: Environment
    ) -> None:
        """Raises `ConfigError` or `TlsRefused`."""
        settings = config.server
        if os.fspath(config.dir) == MEMORY and settings.socket is None:
            raise ConfigError(
                "a server in memory has no directory; give it a path in server.socket"
            )
        self.config = config
        default = Path(config.dir) / SERVER_SOCKET_FILE
        self.socket = Path(settings.socket or default).absolute()
        self.address = None if settings.listen is None else _tcp_address(settings.listen)
        """The host and port for TCP, if there are any."""
        self._tls = load_tls(settings, cluster)
        self._own_tls = self._tls if settings.cert_file is not None else None
        """None if workers are shown the replica's certificate, whose expiry the replica reports."""
        self._timing = LeaseTiming(1000 * to_us(settings.lease), 1000 * to_us(settings.grace))
        self._backend: ServerBackend | None = None
        self._listener = WorkerListener(
            self._open_coordinator,
            self._tls,
            is_shared=settings.share_socket,
            is_plain=settings.plain,
            may_poll=usable_cpus() > 1,  # Polling must leave a core for the worker.
        )
        opening = OpenProgress(tls=self._tls, settings=settings_of_server(config))
        self._open_inner = backend_opener(config, cluster, environment, opening, keeps_level=True)
        self._service = _ListenerService(self._listener, self.socket, self._tls, environment.clock)
        self.engine = Engine(
            self._open_backend,
            Registry(()),
            config,
            environment=environment,
            opening=opening,
            joins_group=cluster is not None,
        )
        """An engine without workflows and without a key. Its calls go to the workers."""

    @staticmethod
    def open(
        path: StrPath | UnsetType = UNSET,
        *,
        config: StrPath | EngineConfig | None = None,
        cluster: Cluster | None = None,
        environment: Environment | None = None,
        **server: Any,
    ) -> Server:
        """Create a server. The other keywords are fields of `ServerConfig`, and win over `config`.

        The first three arguments are those of `Engine.open`.
        """
        settings, cluster = resolve_config(config, cluster, dir=path)
        settings = replace(settings, server=replace(settings.server, **server))
        check_config(settings)
        return Server(settings, cluster, environment or Environment())

    @property
    def url(self) -> str:
        """The address of the Unix socket, as `Engine.open` takes it."""
        return f"fusee+unix://{self.socket}"

    @property
    def tcp_url(self) -> str | None:
        """The TCP address in the same form; None if the server does not listen on TCP."""
        return None if self.address is None else f"fusee://{join_address(*self.address)}"

    @property
    def runtime(self) -> Runtime:
        """The internals of the open server. Raises `EngineError` before it is open."""
        return self.engine.runtime

    @property
    def coordinator(self) -> Coordinator:
        """The sessions of the open server. Raises `EngineError` before it is open."""
        return cast("ServerBackend", self.runtime.backend).coordinator

    async def __aenter__(self) -> Self:
        try:
            if self.address is not None:
                await self._listener.listen_tcp(*self.address)
            await self.engine.__aenter__()
        except BaseException:
            await self._listener.close()
            raise
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        try:
            await self.engine.__aexit__(kind, error, trace)
        finally:
            await self._listener.close()

    async def close(self) -> None:
        """End all sessions and close the directory. The workers wait for the next server."""
        try:
            await self.engine.close()
        finally:
            await self._listener.close()

    async def _open_backend(self, clock: Clock, wake: Wake) -> ServerBackend:
        opened = self._open_inner(clock, wake)
        inner = await opened if isinstance(opened, Awaitable) else opened
        known = cast("StandaloneBackend | ReplicatedBackend", inner)
        self._backend = ServerBackend(known, self._timing, [self._service], self._own_tls)
        return self._backend

    def _open_coordinator(self) -> Coordinator | None:
        if self._backend is None or not self._service.has_started:
            return None
        return self._backend.coordinator


class _ListenerService(Service):
    """Has the Unix socket while the directory is locked, and watches the certificates."""

    def __init__(self, listener: WorkerListener, path: Path, tls: Tls | None, clock: Clock) -> None:
        self.has_started = False
        self._listener = listener
        self._path = path
        self._tls = tls
        self._clock = clock
        self._failure = ""
        """Why the socket could not be created again, as it was last logged."""

    def start(self) -> None:
        self._listener.listen_unix(self._path)
        self.has_started = True

    def tick(self) -> None:
        if self.has_started and not os.path.lexists(self._path):
            self._restore_socket()
        if self._tls is not None:
            self._tls.tick(self._clock.wall_us() / 1e6)
            self._listener.drop_distrusted()

    def _restore_socket(self) -> None:
        """Create the socket again, for example after a cleaner of old files has deleted it."""
        try:
            if self._listener.listen_again(self._path):
                self._failure = ""
                LOGGER.diagnose(
                    "socket-recreated",
                    "%s was deleted, and the server has created it again",
                    self._path,
                )
        except ConfigError as error:
            if str(error) != self._failure:
                self._failure = str(error)
                LOGGER.error("no new worker or client can use the Unix socket: %s", error)

    def close(self) -> None:
        self._listener.unbind()


def _tcp_address(listen: str) -> tuple[str, int]:
    return split_address(listen, SERVER_PORT)


def load_tls(settings: ServerConfig, cluster: Cluster | None) -> Tls | None:
    """Load the certificate for TCP: the server's own, or else its replica's; None without TLS.

    Raises `ConfigError` or `TlsRefused`.
    """
    if settings.listen is None:
        return None
    files = tls_files_of("", None, settings.cert_file, settings.key_file, settings.ca_file)
    if files is not None:
        return Tls(TlsFiles(*files))
    if settings.plain:
        return None
    if cluster is not None and cluster.tls_files is not None:
        return Tls(cluster.tls_files)
    if is_loopback(_tcp_address(settings.listen)[0]):
        return None
    raise ConfigError(
        f"server.listen={settings.listen!r} lets other machines in, and there is no certificate:"
        " set server.cert_file, key_file and ca_file (`fusee cluster certs` makes some to try it),"
        " or server.plain = true where the network is secured otherwise"
    )
