"""`fusee dev`: run a standalone engine in the foreground during development."""

import asyncio
import dataclasses
import logging
import os
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

import click
import msgspec

import fusee
from fusee.base.addresses import WEB_PORT, split_address
from fusee.base.errors import ConfigError
from fusee.cli.app_loader import (
    interceptors_arguments,
    interceptors_option,
    load_interceptors,
    load_workflows,
)
from fusee.cli.dev.reload import run_reloading
from fusee.cli.exit_codes import ExitCode
from fusee.cli.foreground import run_until_stopped
from fusee.cli.host_config import config_defaults, loaded_config
from fusee.cli.key_option import key_file, key_option
from fusee.cli.options import Seconds, output_option, own_dir_option
from fusee.cli.output import JSON, TABLE, print_json, print_tsv, print_warning
from fusee.cli.relays import Relays, relay_arguments, relay_options
from fusee.embed.engine import Engine
from fusee.runtime.config import EngineConfig
from fusee.sdk.workflow import Workflow
from fusee.web.api import PREFIX
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.runtime.lifecycle import Runtime

SLOW_FLUSH_US = 1_000
REPLAY_S_MAX = 2.0
"""How long the startup banner waits for replay, which reveals the runs that are held."""
_POLL_S = 0.005
_UI_HOST = "127.0.0.1"
_APPLIED_SETTINGS = frozenset(("dir", "ui", "api", "[web]", "encryption_key_file"))
Address = tuple[str, int]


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
    api: str | None = None
    """The URL of the HTTP API, if it runs."""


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
    metavar="PORT",
    help="The port of the web UI and the HTTP API on 127.0.0.1. If it is 0 or taken, a free one is"
    f" used. [default: the settings ui and api, or {WEB_PORT}]",
)
@click.option(
    "--ui-actions",
    is_flag=True,
    help="Let the web UI signal, cancel, terminate, reset and retry. [default: web.actions]",
)
@click.option("--no-ui", is_flag=True, help="Serve no web UI, and the HTTP API only if api is set.")
@click.option("--no-api", is_flag=True, help="Do not serve the HTTP API.")
@interceptors_option
@relay_options
@click.option("--stop-fd", type=int, hidden=True, help="The pipe for stop requests of --reload.")
@output_option
@click.pass_context
def dev(
    ctx: click.Context,
    target: str,
    directory: Path,
    drain_s: float,
    reloads: bool,
    ui_port: int | None,
    ui_actions: bool,
    no_ui: bool,
    no_api: bool,
    interceptors: str | None,
    relays: tuple[str, ...],
    no_relay: bool,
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
        flags = {"--ui-actions": ui_actions, "--no-ui": no_ui, "--no-api": no_api}
        arguments[:0] = [flag for flag in flags if flags[flag]] + relay_arguments(relays, no_relay)
        arguments[:0] = interceptors_arguments(interceptors)
        if ui_port is not None:
            arguments[:0] = ["--ui-port", str(ui_port)]
        if keys is not None:
            arguments = ["--key-file", str(keys), *arguments]
        ctx.exit(run_reloading(arguments, target, drain_s))
    workflows, loaded_interceptors = load_workflows(target), load_interceptors(interceptors)
    relayed = Relays(relays, no_relay)
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    web = config_defaults().web
    web = dataclasses.replace(web, actions=ui_actions or web.actions)
    _warn_of_ignored_settings()
    addresses = _web_addresses(ui_port, no_ui=no_ui, no_api=no_api)
    try:
        engine = Engine.open(
            directory,
            config=EngineConfig(),
            workflows=workflows,
            interceptors=loaded_interceptors,
            drain=drain_s,
            on_stop="exit",
            key=keys,
            web=web,
        )
    except ValueError as error:  # Two workflows have the same name and version.
        raise click.UsageError(str(error)) from None

    async def report_open(asked: asyncio.Event) -> None:
        # Every parked run is replayed when it wakes, so that nondeterminism shows early.
        engine.runtime.scheduler.parking.cached_bytes_max = 0
        ui, api = _serve_web(engine, *addresses)
        await _wait_for_replay(engine.runtime, asked)
        _print_banner(_startup_banner(engine.runtime, directory, workflows, ui, api), output)

    if asyncio.run(run_until_stopped(engine, report_open, stop_fd, relayed.running(engine))):
        ctx.exit(ExitCode.INTERRUPTED)


def _warn_of_ignored_settings() -> None:
    with suppress(ConfigError):  # `config_defaults` has reported it.
        keys = loaded_config(for_client=True).origins
        names = {f"[{key.partition('.')[0]}]" if "." in key else key for key in keys}
        if ignored := ", ".join(sorted(names - _APPLIED_SETTINGS)):
            print_warning(
                f"`fusee dev` ignores these settings: {ignored}. To apply them, use `fusee run`"
            )


def _web_addresses(
    port: int | None, *, no_ui: bool, no_api: bool
) -> tuple[Address | None, Address | None]:
    """Return where to serve the UI and the API. Unless the setting `api` is given, they share."""
    config, is_api_set = config_defaults(), False
    with suppress(ConfigError):  # `config_defaults` has reported it.
        is_api_set = "api" in loaded_config(for_client=True).origins

    def address(setting: str | bool) -> Address:
        if port is None and isinstance(setting, str):
            return split_address(setting, WEB_PORT)
        return _UI_HOST, WEB_PORT if port is None else port

    ui = None if no_ui else address(config.ui)
    if no_api or (is_api_set and config.api is False):
        return ui, None
    return ui, address(config.api) if is_api_set else ui


def _serve_web(
    engine: Engine, ui: Address | None, api: Address | None
) -> tuple[str | None, str | None]:
    """Serve the UI and the API, and return the URLs of those that run.

    A free port replaces one that is taken. The engine runs even if they cannot.
    """
    logging.getLogger("uvicorn").setLevel(logging.WARNING)  # The banner reports the address.
    urls: dict[Address | None, str] = {}
    for address in filter(None, dict.fromkeys((ui, api))):
        parts = {"ui": address == ui, "api": address == api, "is_open": True}
        name = "the web UI" if parts["ui"] else "the HTTP API"
        try:
            try:
                urls[address] = engine.frontend.serve(address, **parts)
            except OSError as error:
                print_warning(f"{error.strerror}; {name} uses another port")
                urls[address] = engine.frontend.serve((_UI_HOST, 0), **parts)
        except (ConfigError, OSError) as error:
            also = " and the HTTP API" if ui == api else ""
            print_warning(f"running without {name}{also}: {error}")
    return urls.get(ui), urls[api] + PREFIX if api in urls else None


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
    runtime: Runtime,
    directory: Path,
    workflows: list[Workflow[Any, Any]],
    ui: str | None,
    api: str | None,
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
        api=api,
    )


def p50_text(p50_us: float) -> str:
    """Format the median flush latency as `fusee disk-check` does."""
    return f"{p50_us:.1f} µs" if p50_us < 1_000 else f"{p50_us / 1_000:.1f} ms"


def _print_banner(opened: StartupBanner, output: str) -> None:
    if output == JSON:
        print_json(opened)
    elif output != TABLE:
        values = msgspec.to_builtins(opened)
        texts = {
            **values,
            "workflows": " ".join(opened.workflows),
        }
        cells = ["" if value is None else str(value) for value in texts.values()]
        print_tsv([name.upper() for name in values], [cells])
    else:
        ui = f"  web UI {opened.ui}" if opened.ui else ""
        api = f"  HTTP API {opened.api}" if opened.api else ""
        click.echo(f"fusee {opened.version}  local {opened.directory} ({opened.method}){api}{ui}")
        slow = " — a slow disk; expect better timings on a server (fusee disk-check)"
        is_slow = opened.flush_p50_us > SLOW_FLUSH_US
        click.echo(f"flush p50 {p50_text(opened.flush_p50_us)}{slow if is_slow else ''}")
        names = " ".join(opened.workflows)
        counts = f"open runs {opened.open_runs}, held {opened.held_runs}"
        click.echo(f"workflows {names}      {counts}      pid {opened.pid}")
    # Flush now: a script may be waiting for the banner, and no more output may follow for hours.
    sys.stdout.flush()
