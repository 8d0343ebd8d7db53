"""`fusee run --workers`: this process is the server, and supervises the worker processes."""

import asyncio
import os
import socket
import sys
from collections.abc import Sequence
from contextlib import AsyncExitStack, nullcontext
from dataclasses import replace

import fusee
from fusee.base.addresses import SERVER_PORT, join_address, split_address
from fusee.base.durations import seconds
from fusee.base.errors import ConfigError
from fusee.base.fleets import DEFAULT_FLEET
from fusee.base.logging import logger
from fusee.cli.exit_codes import ExitCode
from fusee.cli.server import exporting_spans, raise_file_limit
from fusee.cli.stop_requests import StopRequests
from fusee.cli.supervisor import Supervisor, exit_after_s
from fusee.embed.arguments import is_server_url
from fusee.loop.host_support import new_loop
from fusee.runtime.config import EngineConfig, tls_files_of
from fusee.runtime.config_loader import CONFIG_VARIABLE, LoadedConfig
from fusee.runtime.systemd import SystemdNotifier
from fusee.server import Server

LOGGER = logger("fusee")
EXIT_S = 5.0
"""How long a worker may take to exit, beyond the time that closing its engine may take."""
PORT_MAX = 65_535
_SERVER_ONLY = ("FUSEE_HEALTH", "FUSEE_UI", "FUSEE_API", "FUSEE_SYSTEMD_NOTIFY")


def run_workers(
    loaded: LoadedConfig, arguments: Sequence[str], count: int, first_health: str | None
) -> int:
    """Run `count` workers until a signal, and return the exit code. Raises `ConfigError`.

    Each worker executes `fusee run` with `arguments`. This process is also their server, unless the
    setting `dir` is the URL of another one.
    """
    config = replace(loaded.config, on_stop="exit", wait="listening")
    shared = dict(os.environ) | dict.fromkeys(_SERVER_ONLY, "false")
    shared.pop("NOTIFY_SOCKET", None)
    if loaded.file is not None:
        shared[CONFIG_VARIABLE] = str(loaded.file.absolute())
    server = None
    if is_server_url(config):
        shared["FUSEE_DIR"] = os.fspath(config.dir)
    else:
        server = Server.open(config=config)
        shared["FUSEE_DIR"] = server.url if config.cluster is None else group_url(config)
        shared |= _tls_variables(config)
    prefix = config.worker.name or socket.gethostname()
    if config.fleet not in (None, DEFAULT_FLEET):  # Several fleets may share a host.
        prefix += f"/{config.fleet}"
    environments = [
        shared | {"FUSEE_WORKER_NAME": f"{prefix}/{number}", "FUSEE_HEALTH": health}
        for number, health in enumerate(_health_addresses(first_health, count), 1)
    ]
    # With -P, a directory named `fusee` in the working directory cannot hide the package.
    command = [sys.executable, "-P", "-m", "fusee.cli", "run", *arguments]
    silent_s = max(exit_after_s(config), seconds(config.server.lease)) + EXIT_S
    supervisor = Supervisor(command, environments, 1.5 * seconds(config.drain) + EXIT_S, silent_s)
    what = f"{count} {'worker' if count == 1 else 'workers'}"
    if server is not None:
        what = f"a server in {config.dir} and {what}"
    raise_file_limit()
    spans = nullcontext() if server is None else exporting_spans(config)
    with spans, asyncio.Runner(loop_factory=new_loop) as runner:
        return runner.run(
            _supervise(supervisor, server, config, f"{what} at {shared['FUSEE_DIR']}")
        )


def group_url(config: EngineConfig) -> str:
    """Return the URL of all servers of the configured group. Raises `ConfigError`.

    Each server's port for workers is assumed to be as far from its replica's port as this one's.
    """
    cluster, listen = config.cluster, config.server.listen
    assert cluster is not None
    replicas = {name: split_address(address) for name, address in cluster.replicas.items()}
    own_host, own_port = replicas[cluster.me]
    if listen is None:
        raise ConfigError(
            "the workers of a group must reach whichever server is the primary: set server.listen"
            f' on every replica, here for example to "{join_address(own_host, own_port + 1)}"'
        )
    offset = split_address(listen, SERVER_PORT)[1] - own_port
    addresses = (join_address(host, port + offset) for host, port in replicas.values())
    return f"fusee://{','.join(addresses)}"


def _tls_variables(config: EngineConfig) -> dict[str, str]:
    """Give the workers of a group their server's certificate, unless they have their own."""
    cluster, server, worker = config.cluster, config.server, config.worker
    if cluster is None or worker.certificates or worker.cert_file:
        return {}
    files = tls_files_of("", None, server.cert_file, server.key_file, server.ca_file)
    if files is None and not server.plain:
        files = cluster.tls_files()
    if files is None:
        return {"FUSEE_WORKER_PLAIN": "true"}
    names = "FUSEE_WORKER_CERT_FILE", "FUSEE_WORKER_KEY_FILE", "FUSEE_WORKER_CA_FILE"
    return {name: str(file.absolute()) for name, file in zip(names, files, strict=True)}


def _health_addresses(first: str | None, count: int) -> list[str]:
    """Return the setting `health` of each worker."""
    if first is None:
        return ["false"] * count
    try:
        host, port = split_address(first, 0)
    except ValueError as error:
        raise ConfigError(f"--worker-health: {error}") from None
    if not 0 < port <= PORT_MAX + 1 - count:
        raise ConfigError(
            f"--worker-health needs the first of {count} consecutive ports, as in 127.0.0.1:7010"
        )
    return [join_address(host, port + index) for index in range(count)]


async def _supervise(
    supervisor: Supervisor, server: Server | None, config: EngineConfig, description: str
) -> int:
    asked = asyncio.Event()
    is_interrupted = False
    loading = asyncio.create_task(supervisor.load())

    def stop(requests: int) -> None:
        nonlocal is_interrupted
        loading.cancel()
        asked.set()
        if requests > 1:
            is_interrupted = True
            supervisor.interrupt()

    StopRequests(stop, None)
    async with AsyncExitStack() as stack:
        try:
            await asyncio.wait((loading,))
            if asked.is_set():
                return ExitCode.OK
            if code := loading.result():
                return code
            if server is not None:
                await stack.enter_async_context(server)
            elif config.systemd_notify:
                notifier = SystemdNotifier(asyncio.get_running_loop(), lambda: False)
                stack.callback(notifier.close)
                notifier.report_ready()
            if not asked.is_set():
                supervisor.start()
                LOGGER.info("fusee %s runs %s, pid %d", fusee.__version__, description, os.getpid())
                await asked.wait()
        finally:
            # The server closes last, because it must commit the steps that finish meanwhile.
            await supervisor.stop()
    return ExitCode.INTERRUPTED if is_interrupted else ExitCode.OK
