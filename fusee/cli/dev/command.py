"""`fusee dev`: run a standalone engine in the foreground during development."""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import os
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
import msgspec

import fusee
from fusee.base.addresses import WEB_PORT
from fusee.base.errors import ConfigError
from fusee.cli.app_loader import load_workflows
from fusee.cli.dev.reload import run_reloading
from fusee.cli.exit_codes import ExitCode
from fusee.cli.foreground import run_until_stopped
from fusee.cli.host_config import config_defaults
from fusee.cli.key_option import key_file, key_option
from fusee.cli.options import Seconds, output_option, own_dir_option
from fusee.cli.output import JSON, TABLE, print_json, print_tsv, print_warning
from fusee.embed.engine import Engine
from fusee.sdk.workflow import Workflow

if TYPE_CHECKING:
    from fusee.engine.run_state import RunState
    from fusee.runtime.lifecycle import Runtime

SLOW_FLUSH_US = 1_000
REPLAY_S_MAX = 2.0
"""How long the startup banner waits for replay, which reveals the runs that are held."""
_POLL_S = 0.005
_UI_HOST = "127.0.0.1"


class StartupBanner(msgspec.Struct, frozen=True):
    """The contents of the startup banner, and of its JSON form."""

    version: str
    directory: str
    method: str
    flush_p50_us: float
    workflows: list[str]
    open_runs: int
    held_runs: int
    pid: int
    ui: str | None
    """The URL of the web UI, if it runs."""


@click.command()
@click.argument("target", metavar="MODULE:ATTR")
@own_dir_option
@key_option
@click.option(
    "--drain",
    "drain_s",
    type=Seconds(0),
    default=10.0,
    show_default=True,
    metavar="SECONDS",
    help="How long to wait for running step functions when stopping.",
)
@click.option(
    "--reload",
    "reloads",
    is_flag=True,
    help="Restart whenever a Python file under the working directory changes.",
)
@click.option(
    "--ui-port",
    type=click.IntRange(0, 65535),
    default=WEB_PORT,
    show_default=True,
    metavar="PORT",
    help="The port of the web UI on 127.0.0.1. If it is 0 or taken, a free one is used.",
)
@click.option(
    "--ui-actions",
    is_flag=True,
    help="Let the web UI signal, cancel, terminate, reset and retry. [default: web.actions]",
)
@click.option("--no-ui", is_flag=True, help="Do not serve the web UI.")
@click.option("--stop-fd", type=int, hidden=True, help="The pipe for stop requests of --reload.")
@output_option
@click.pass_context
def dev(
    ctx: click.Context,
    target: str,
    directory: Path,
    drain_s: float,
    reloads: bool,
    ui_port: int,
    ui_actions: bool,
    no_ui: bool,
    stop_fd: int | None,
    output: str,
) -> None:
    """Run the workflows ATTR of MODULE, a workflow or a list of them, until Ctrl-C.

    Open runs in the data directory resume. On Ctrl-C or SIGTERM, running step functions may finish.
    A second signal interrupts them, and they run again after the next start.
    """
    keys = key_file()
    if reloads:
        arguments = ["--dir", str(directory), "--drain", str(drain_s), "--output", output, "--"]
        flags = {"--ui-actions": ui_actions, "--no-ui": no_ui}
        arguments[:0] = ["--ui-port", str(ui_port), *(flag for flag in flags if flags[flag])]
        if keys is not None:
            arguments = ["--key-file", str(keys), *arguments]
        ctx.exit(run_reloading(arguments, target, drain_s))
    workflows = load_workflows(target)
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    web = config_defaults().web
    web = dataclasses.replace(web, actions=ui_actions or web.actions)
    try:
        engine = Engine.open(
            directory, workflows=workflows, drain=drain_s, on_stop="exit", key=keys, web=web
        )
    except ValueError as error:  # Two workflows have the same name and version.
        raise click.UsageError(str(error)) from None

    async def report_open(asked: asyncio.Event) -> None:
        ui = None if no_ui else _serve_ui(engine, ui_port)
        await _wait_for_replay(engine.runtime, asked)
        _print_banner(_startup_banner(engine.runtime, directory, workflows, ui), output)

    if asyncio.run(run_until_stopped(engine, report_open, stop_fd)):
        ctx.exit(ExitCode.INTERRUPTED)


def _serve_ui(engine: Engine, port: int) -> str | None:
    """Serve the UI at a port, or at a free one if that is taken. Return its URL, if it runs.

    The engine runs even if the UI cannot.
    """
    logging.getLogger("uvicorn").setLevel(logging.WARNING)  # The banner reports the address.
    try:
        try:
            return engine.frontend.serve_ui((_UI_HOST, port))
        except OSError as error:
            print_warning(f"{error.strerror}; the web UI uses another port")
            return engine.frontend.serve_ui((_UI_HOST, 0))
    except (ConfigError, OSError) as error:
        print_warning(f"running without the web UI: {error}")
        return None


async def _wait_for_replay(runtime: Runtime, asked: asyncio.Event) -> None:
    """Wait until the open runs have been replayed, for at most `REPLAY_S_MAX`."""
    until = time.monotonic() + REPLAY_S_MAX
    core = runtime.core
    while runtime.scheduler.has_stored_runs or any(map(_is_replaying, core.table.open_runs())):
        if time.monotonic() >= until or asked.is_set():
            break
        await asyncio.sleep(_POLL_S)


def _is_replaying(run: RunState) -> bool:
    if run.held is not None or run.is_parked:
        return False
    return run.program is None or run.program.machine.history is not None


def _startup_banner(
    runtime: Runtime, directory: Path, workflows: list[Workflow[Any, Any]], ui: str | None
) -> StartupBanner:
    runs = runtime.core.table.open_runs()
    device = runtime.backend.device
    method = getattr(device, "method", None)
    return StartupBanner(
        version=fusee.__version__,
        directory=str(directory),
        method=method.label if method is not None else "",
        flush_p50_us=round(device.flush_ns / 1000, 1) if device is not None else 0.0,
        workflows=[f"{w.name}@{w.version}" for w in workflows],
        open_runs=runtime.core.table.open_count,
        held_runs=sum(run.held is not None for run in runs),
        pid=os.getpid(),
        ui=ui,
    )


def p50_text(p50_us: float) -> str:
    """Format the median flush latency as `fusee disk-check` does."""
    return f"{p50_us:.1f} µs" if p50_us < 1_000 else f"{p50_us / 1_000:.1f} ms"


def _print_banner(opened: StartupBanner, output: str) -> None:
    if output == JSON:
        print_json(opened)
    elif output != TABLE:
        values = msgspec.to_builtins(opened)
        texts = {**values, "workflows": " ".join(opened.workflows), "ui": opened.ui or ""}
        cells = [str(value) for value in texts.values()]
        print_tsv([name.upper() for name in values], [cells])
    else:
        ui = f"  web UI {opened.ui}" if opened.ui else ""
        click.echo(f"fusee {opened.version}  local {opened.directory} ({opened.method}){ui}")
        slow = " — a slow disk; expect better timings on a server (fusee disk-check)"
        is_slow = opened.flush_p50_us > SLOW_FLUSH_US
        click.echo(f"flush p50 {p50_text(opened.flush_p50_us)}{slow if is_slow else ''}")
        names = " ".join(opened.workflows)
        counts = f"open runs {opened.open_runs}, held {opened.held_runs}"
        click.echo(f"workflows {names}      {counts}      pid {opened.pid}")
    # Flush now: a script may be waiting for the banner, and no more output may follow for hours.
    sys.stdout.flush()
