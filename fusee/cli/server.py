"""`fusee server`: hold the log and the run store for workers in other processes."""

import asyncio
import logging
import os
import resource
from contextlib import AbstractContextManager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

import fusee
from fusee.base.logging import logger
from fusee.cli.exit_codes import ExitCode
from fusee.cli.foreground import run_until_stopped
from fusee.cli.host_config import config_option, loaded_config
from fusee.cli.options import LOG_FORMAT, log_level_option
from fusee.embed.arguments import cluster_of
from fusee.loop.host_support import new_loop
from fusee.server import Server
from fusee.telemetry.export import exporting
lazy from fusee.runtime.config import EngineConfig

LOGGER = logger("fusee")
FALLBACK_FILE_LIMITS = (65_536, 10_240)
"""macOS reports an unlimited hard limit, and may refuse a soft one above its OPEN_MAX of 10,240."""


@click.command()
@config_option
@click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path),
    metavar="DIR",
    help="The data directory. [default: the setting dir]",
)
@click.option(
    "--listen",
    metavar="HOST:PORT",
    help="Also accept workers over TCP at this address. [default: the setting server.listen]",
)
@log_level_option
@click.pass_context
def server(ctx: click.Context, directory: Path | None, listen: str | None, log_level: str) -> None:
    """Serve a data directory to workers and clients, until SIGTERM.

    The server is standalone, or one replica of the configured group. It imports no workflow code
    and reads no encryption key. Workers connect to server.sock in the directory, or over TCP. If
    the server stops, the process exits with code 70 so that its supervisor restarts it.
    """
    loaded = loaded_config()
    cluster = cluster_of(loaded)
    logging.basicConfig(level=log_level.upper(), format=LOG_FORMAT)
    loaded.report()
    config = replace(
        loaded.config, dir=directory or loaded.config.dir, on_stop="exit", wait="listening"
    )
    given: dict[str, Any] = {} if listen is None else {"listen": listen}
    try:
        opened = Server.open(config=config, **given)
    except ValueError as error:
        raise click.UsageError(str(error)) from None

    async def report_open(asked: asyncio.Event) -> None:
        LOGGER.info(
            "fusee %s serves %s as %s at %s, pid %d",
            fusee.__version__,
            config.dir,
            "a standalone server" if cluster is None else f"replica {cluster.me}",
            " and ".join(url for url in (opened.url, opened.tcp_url) if url),
            os.getpid(),
        )

    raise_file_limit()
    with exporting_spans(config), asyncio.Runner(loop_factory=new_loop) as runner:
        if runner.run(run_until_stopped(opened, report_open)):
            ctx.exit(ExitCode.INTERRUPTED)


def exporting_spans(config: EngineConfig) -> AbstractContextManager[None]:
    """Export the spans of the starts and signals that a server takes over HTTP or from commands.

    The workers report the metrics, and one of them may need the port of an exporter.
    """
    attributes = {"service.name": "fusee"}
    if (cluster := config.cluster) is not None:
        attributes |= {"fusee.cluster": cluster.name, "fusee.replica": cluster.me}
    return exporting(attributes, ("traces",))


def raise_file_limit() -> None:
    """Use all descriptors that the system allows: connections must not starve the log of them."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY:
        return
    for limit in (hard, *(one for one in FALLBACK_FILE_LIMITS if one > soft)):
        with suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
            return
