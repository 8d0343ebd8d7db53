"""`fusee run`: run an application's workflows in production, without a web server."""

import asyncio
import logging
import os
from dataclasses import replace

import click

import fusee
from fusee.base.limits import SHARD_COUNT
from fusee.base.logging import logger
from fusee.cli.app_loader import (
    interceptors_arguments,
    interceptors_option,
    load_interceptors,
    load_workflows,
    split_target,
)
from fusee.cli.exit_codes import ExitCode
from fusee.cli.foreground import run_until_stopped
from fusee.cli.host_config import config_option, loaded_config
from fusee.cli.options import LOG_FORMAT, log_level_option
from fusee.cli.pool_options import PoolOptions, pool_options
from fusee.cli.relays import Relays, relay_arguments, relay_options
from fusee.cli.supervisor import (
    FD_OPTION,
    end_with_supervisor,
    exit_after_s,
    send_signs_of_life,
    take_socket,
    wait_for_supervisor,
)
from fusee.embed.arguments import cluster_of, is_server_url
from fusee.embed.engine import Engine
from fusee.loop.host_support import new_loop
from fusee.telemetry.export import exporting
lazy from fusee.cli.run_workers import run_workers

LOGGER = logger("fusee")


@click.command()
@click.argument("target", metavar="MODULE:ATTR")
@config_option
@click.option(
    "--workers",
    type=click.IntRange(1, SHARD_COUNT),
    metavar="N",
    help="Run a server and N supervised worker processes instead of one engine.",
)
@click.option(
    "--worker-health",
    metavar="HOST:PORT",
    help="With --workers: the first worker serves its probes and metrics here, and the others at"
    " the following ports.",
)
@pool_options
@interceptors_option
@relay_options
@click.option(FD_OPTION, type=int, hidden=True, help="The socket to the supervising process.")
@log_level_option
@click.pass_context
def run(
    ctx: click.Context,
    *,
    target: str,
    workers: int | None,
    worker_health: str | None,
    pools: tuple[str, ...],
    steps: str | None,
    slots: int | None,
    interceptors: str | None,
    relays: tuple[str, ...],
    no_relay: bool,
    supervisor_fd: int | None,
    log_level: str,
) -> None:
    """Run the workflows ATTR of MODULE with the configuration of this host, until SIGTERM.

    The engine is standalone, one replica of the configured group, or a worker if the setting dir is
    the URL of a server. On the first SIGTERM or Ctrl-C, a primary hands over and running step
    functions may finish; a second signal interrupts them. If the engine stops, the process exits
    with code 70 so that its supervisor restarts it. So does a worker whose event loop hangs.
    """
    if workers is None and worker_health is not None:
        raise click.UsageError("--worker-health needs --workers; one engine has the setting health")
    served = PoolOptions(pools, steps, slots)
    pool_arguments = served.arguments()
    loaded = loaded_config()
    is_worker = is_server_url(loaded.config)
    cluster = None if is_worker else cluster_of(loaded)
    if workers is not None:
        split_target(target)
        logging.basicConfig(level=log_level.upper(), format=LOG_FORMAT)
        loaded.report()
        arguments = [target, f"--log-level={log_level}", *relay_arguments(relays, no_relay)]
        arguments += interceptors_arguments(interceptors) + pool_arguments
        ctx.exit(run_workers(loaded, arguments, workers, worker_health))
    if supervisor_fd is not None:
        end_with_supervisor()
        supervisor_fd = take_socket(supervisor_fd)
    workflows, loaded_interceptors = load_workflows(target), load_interceptors(interceptors)
    relayed = Relays(relays, no_relay)
    if supervisor_fd is None:
        logging.basicConfig(level=log_level.upper(), format=LOG_FORMAT)
        loaded.report()
    else:  # All workers write to one stream, and the supervisor has logged the warnings.
        name = str(loaded.config.worker.name).replace("%", "%%")
        line_format = f"%(asctime)s %(levelname)s {name}: %(message)s"
        logging.basicConfig(level=log_level.upper(), format=line_format)
    # The engine is all that this process runs, so exit when it stops and do not wait for the group.
    config = replace(loaded.config, on_stop="exit", wait="listening")
    config = replace(config, worker=replace(config.worker, exit_after=exit_after_s(config)))
    try:
        engine = Engine.open(workflows=workflows, interceptors=loaded_interceptors, config=config)
    except ValueError as error:  # Two workflows have the same name and version.
        raise click.UsageError(str(error)) from None
    served.serve(engine, target, workflows)
    if supervisor_fd is not None and not wait_for_supervisor(supervisor_fd):
        return
    if supervisor_fd is not None:
        send_signs_of_life(supervisor_fd)
    role = "a standalone engine in" if cluster is None else f"replica {cluster.me} in"

    async def report_open(asked: asyncio.Event) -> None:
        LOGGER.info(
            "fusee %s runs %s as %s %s, pid %d",
            fusee.__version__,
            " ".join(f"{one.name}@{one.version}" for one in workflows),
            "a worker of" if is_worker else role,
            config.dir,
            os.getpid(),
        )

    resource = {"service.name": "fusee"}
    if cluster is not None:
        resource |= {"fusee.cluster": cluster.name, "fusee.replica": cluster.me}
    with exporting(resource), asyncio.Runner(loop_factory=new_loop) as runner:
        if runner.run(
            run_until_stopped(engine, report_open, supervisor_fd, relayed.running(engine))
        ):
            ctx.exit(ExitCode.INTERRUPTED)
