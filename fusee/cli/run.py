"""`fusee run`: run an application's workflows in production, without a web server."""

from __future__ import annotations

import asyncio
import logging
import os
from dataclasses import replace

import click

import fusee
from fusee.base.logging import logger
from fusee.cli.app_loader import load_workflows
from fusee.cli.exit_codes import ExitCode
from fusee.cli.foreground import run_until_stopped
from fusee.cli.host_config import config_option, loaded_config
from fusee.embed.arguments import cluster_of
from fusee.embed.engine import Engine
from fusee.node.node_thread import new_loop
from fusee.telemetry.export import exporting

LOGGER = logger("fusee")


@click.command()
@click.argument("target", metavar="MODULE:ATTR")
@config_option
@click.option(
    "--log-level",
    type=click.Choice(["debug", "info", "warning", "error"], case_sensitive=False),
    default="info",
    show_default=True,
    help="The lowest level that is logged, unless MODULE sets up logging itself.",
)
@click.pass_context
def run(ctx: click.Context, target: str, log_level: str) -> None:
    """Run the workflows ATTR of MODULE with the configuration of this host, until SIGTERM.

    The engine is standalone, or one replica of the configured group. On the first SIGTERM or
    Ctrl-C, a primary hands over and running step functions may finish; a second signal interrupts
    them. If the engine stops, the process exits with code 70 so that its supervisor restarts it.
    """
    loaded = loaded_config()
    cluster = cluster_of(loaded)
    workflows = load_workflows(target)
    logging.basicConfig(level=log_level.upper(), format="%(asctime)s %(levelname)s %(message)s")
    for warning in loaded.warnings:
        LOGGER.warning("%s", warning)
    # The engine is all that this process runs, so exit when it stops and do not wait for the group.
    config = replace(loaded.config, on_stop="exit", wait="listening")
    try:
        engine = Engine.open(workflows=workflows, config=config)
    except ValueError as error:  # Two workflows have the same name and version.
        raise click.UsageError(str(error)) from None

    async def report_open(asked: asyncio.Event) -> None:
        LOGGER.info(
            "fusee %s runs %s as %s in %s, pid %d",
            fusee.__version__,
            " ".join(f"{one.name}@{one.version}" for one in workflows),
            "a standalone engine" if cluster is None else f"replica {cluster.me}",
            config.dir,
            os.getpid(),
        )

    resource = {"service.name": "fusee"}
    if cluster is not None:
        resource |= {"fusee.cluster": cluster.name, "fusee.replica": cluster.me}
    with exporting(resource), asyncio.Runner(loop_factory=new_loop) as runner:
        if runner.run(run_until_stopped(engine, report_open)):
            ctx.exit(ExitCode.INTERRUPTED)
