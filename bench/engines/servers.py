"""The server processes of a trial. They listen on loopback and keep their data in its directory."""

from __future__ import annotations

import asyncio
import json
import os
import pwd
import secrets
import signal
import subprocess
from collections.abc import Awaitable, Callable, Generator, Sequence
from contextlib import contextmanager
from pathlib import Path
from time import monotonic
from typing import Any, NamedTuple, TypeVar

from bench.engines.catalog import RESTATE_PLATFORM
from bench.engines.network import keep_only_loopback
from cluster.local.ports import free_ports

T = TypeVar("T")

HOST = "127.0.0.1"
START_TIMEOUT_S = 40.0


class ServerError(Exception):
    """A server or one of its tools failed. The message has the end of its output."""


class Servers:
    """Start child processes, wait until they answer, and end them."""

    def __init__(self, directory: Path, cache: Path) -> None:
        self.directory, self.cache = directory, cache
        self._started: list[tuple[subprocess.Popen[Any], Path, signal.Signals]] = []
        self._options: dict[subprocess.Popen[Any], dict[str, Any]] = {}

    def start(
        self,
        name: str,
        command: Sequence[object],
        *,
        stop_signal: signal.Signals = signal.SIGKILL,
        **options: Any,
    ) -> None:
        """Start a server. Its data is scratch, so by default it is ended with SIGKILL."""
        log = self.directory / f"{name}.log"
        with log.open("wb") as output:
            process = subprocess.Popen(
                list(map(str, command)), stdout=output, stderr=subprocess.STDOUT, **options
            )
        self._started.append((process, log, stop_signal))
        self._options[process] = options

    @property
    def pids(self) -> list[int]:
        """The servers' process IDs, in the order of their starts."""
        return [process.pid for process, _, _ in self._started]

    @contextmanager
    def outage(self) -> Generator[None]:
        """End all servers, and start them again on the same data after the block."""
        self.close()
        ended, self._started = self._started, []
        try:
            yield
        finally:
            for process, log, stop_signal in ended:
                command: Any = process.args
                self.start(log.stem, command, stop_signal=stop_signal, **self._options.pop(process))

    async def until_ready(self, attempt: Callable[[], Awaitable[T]]) -> T:
        """Repeat an attempt until it succeeds. Give up at once if a server has exited."""
        deadline = monotonic() + START_TIMEOUT_S
        while True:
            try:
                return await attempt()
            except Exception as error:
                for process, log, _ in self._started:
                    if process.poll() is not None:
                        tail = log.read_text(errors="replace")[-1000:].strip()
                        raise ServerError(f"{log.stem} has exited: {tail}") from error
                if monotonic() > deadline:
                    raise
            await asyncio.sleep(0.1)

    def close(self) -> None:
        """End all servers and wait for them."""
        for process, _, stop_signal in self._started:
            process.send_signal(stop_signal)
        for process, _, _ in self._started:
            process.wait()


async def run_tool(*command: object, **options: Any) -> str:
    """Run a command to its end and return its output."""
    done = await asyncio.to_thread(
        subprocess.run, list(map(str, command)), capture_output=True, text=True, **options
    )
    if done.returncode:
        raise ServerError(f"{Path(str(command[0])).name} failed: {done.stderr[-1000:].strip()}")
    return str(done.stdout).strip()


def isolate() -> None:
    """Leave this process and its later children only loopback. It must have no second thread."""
    try:
        keep_only_loopback()
    except OSError as error:
        raise ServerError(
            f"cannot create a network namespace ({error}), without which an engine could check "
            "for updates; allow user namespaces, or run as root"
        ) from error


POSTGRESQL_SETTINGS = {
    "fsync": "on",
    "synchronous_commit": "on",
    "full_page_writes": "on",
    "shared_buffers": "256MB",
    "max_wal_size": "2GB",
}


async def start_postgresql(servers: Servers) -> tuple[str, dict[str, str]]:
    """Start a new PostgreSQL cluster. Return its URL and the settings that the server reports."""
    tools, home = servers.cache / "postgresql" / "bin", servers.directory / "postgresql"
    (port,), password = free_ports(1), secrets.token_hex(16)
    home.mkdir(mode=0o700)
    (home / "password").write_text(password)
    account = _unprivileged_account(home)
    try:
        await run_tool(
            tools / "initdb", "--pgdata", home / "data", "--username", "postgres", "--no-sync",
            "--encoding", "UTF8", "--auth", "scram-sha-256", "--pwfile", home / "password",
            cwd="/", **account,
        )  # fmt: skip
    except (PermissionError, ServerError) as error:
        if not account:
            raise
        raise ServerError(
            f"{error}. Under root, PostgreSQL runs as the user nobody, who must be able to reach "
            "the directories of --cache and --dir"
        ) from error
    os.sync()  # Otherwise the kernel writes the new cluster's files during the measurement.
    settings = POSTGRESQL_SETTINGS | {"listen_addresses": HOST, "unix_socket_directories": ""}
    flags = [f"--{name}={value}" for name, value in settings.items()]
    # Unlike SIGKILL, SIGQUIT lets the server release its shared memory.
    command = [tools / "postgres", "-D", home / "data", "-p", port, *flags]
    servers.start("postgresql", command, stop_signal=signal.SIGQUIT, cwd="/", **account)
    url = f"postgresql://postgres:{password}@{HOST}:{port}/postgres"
    names = ["server_version", "wal_sync_method", *POSTGRESQL_SETTINGS]
    query = "SELECT " + ", ".join(f"current_setting('{name}')" for name in names)
    values = await servers.until_ready(lambda: run_tool(tools / "psql", "-XAtc", query, url))
    return url, dict(zip(names, values.split("|"), strict=True))


def _unprivileged_account(home: Path) -> dict[str, Any]:
    """Return subprocess options for PostgreSQL, which refuses to run as root."""
    if os.geteuid() != 0:
        return {}
    nobody = pwd.getpwnam("nobody")
    for path in (home, *home.iterdir()):
        os.chown(path, nobody.pw_uid, nobody.pw_gid)
    home.parent.chmod(0o711)
    return {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}


RESTATE_CONFIG = """\
cluster-name = "bench"
node-name = "{name}"
base-dir = {directory}
listen-mode = "tcp"
bind-ip = "{host}"
bind-port = {port}
advertised-host = "{host}"
auto-provision = {provisions}
default-num-partitions = 1
default-replication = {copies}
disable-telemetry = true
log-filter = "warn"
metadata-client.addresses = {peers}
admin.bind-address = "{host}:{admin_port}"
admin.disable-web-ui = true
ingress.bind-address = "{host}:{ingress_port}"
log-server.rocksdb-disable-wal-fsync = false
"""


class RestateNode(NamedTuple):
    """The ports of a node of Restate."""

    port: int
    admin_port: int
    ingress_port: int


def start_restate(servers: Servers, nodes: int) -> RestateNode:
    """Start a new Restate cluster, and return its first node, which may not answer yet.

    Restate flushes its log by default. With three nodes, two flush a record before it counts.
    One partition replaces the default of 24: on a small machine it is faster and takes less memory.
    """
    isolate()
    members = [RestateNode(*free_ports(3)) for _ in range(nodes)]
    peers = [f"http://{HOST}:{member.port}" for member in members]
    for number, member in enumerate(members):
        name = f"node-{number}"
        config = servers.directory / f"{name}.toml"
        text = RESTATE_CONFIG.format(
            name=name, directory=json.dumps(str(servers.directory / name)), host=HOST,
            peers=json.dumps(peers), provisions=json.dumps(number == 0), copies=nodes // 2 + 1,
            **member._asdict(),
        )  # fmt: skip
        config.write_text(text)
        server = _restate_program(servers, "restate-server")
        servers.start(name, [server, "--no-logo", "--config-file", config])
    return members[0]


async def restate_settings(servers: Servers, node: RestateNode) -> dict[str, str]:
    """Return the version of a running Restate, and what it reports about its logs."""
    server, control = (_restate_program(servers, name) for name in ("restate-server", "restatectl"))
    logs = await run_tool(control, "--address", f"http://{HOST}:{node.port}", "logs", "list")
    return {"server": await run_tool(server, "--version"), "logs": logs}


def _restate_program(servers: Servers, name: str) -> Path:
    return servers.cache / f"restate/node_modules/@restatedev/{name}-{RESTATE_PLATFORM}/bin/{name}"


TEMPORAL_TUNED_PRAGMAS = ("journal_mode=wal", "synchronous=full")
TEMPORAL_TUNED_CONFIG = (
    "system.enableActivityEagerExecution=true",
    "system.enableEagerWorkflowStart=true",
    *(
        f"history.{queue}ProcessorMaxPoll{scope}RPS=100000"
        for queue in ("transfer", "timer", "visibility")
        for scope in ("", "Host")
    ),
)


async def start_temporal(servers: Servers, *, is_tuned: bool) -> tuple[str, dict[str, str]]:
    """Start Temporal's development server on SQLite. Return its address and its settings."""
    pragmas, config = (TEMPORAL_TUNED_PRAGMAS, TEMPORAL_TUNED_CONFIG) if is_tuned else ((), ())
    program = servers.cache / "temporal" / "bin" / "temporal"
    port, http_port, metrics_port = free_ports(3)
    command = [
        program, "server", "start-dev", "--headless", "--log-level=error", f"--ip={HOST}",
        f"--port={port}", f"--http-port={http_port}", f"--metrics-port={metrics_port}",
        f"--db-filename={servers.directory / 'temporal.sqlite'}",
        "--dynamic-config-value=frontend.enableServerVersionCheck=false",
        *(f"--dynamic-config-value={value}" for value in config),
        *(f"--sqlite-pragma={pragma}" for pragma in pragmas),
    ]  # fmt: skip
    servers.start("temporal", command)
    address = f"{HOST}:{port}"
    # This fails until the server has registered its namespace.
    await servers.until_ready(lambda: run_tool(program, "workflow", "count", "--address", address))
    version = await run_tool(program, "--version")
    return address, {"server": version, "pragmas": " ".join(pragmas), "config": " ".join(config)}
