"""`fusee work`: run the steps of pools, for an engine that may be on another machine."""

import asyncio
import logging
import os
import signal
import sys
import threading
from contextlib import suppress
from functools import partial
from pathlib import Path
from queue import SimpleQueue
from typing import Literal

import click

import fusee
from fusee.base.addresses import WEB_PORT
from fusee.base.durations import seconds
from fusee.base.errors import ConfigError
from fusee.base.limits import STEP_SLOTS_MAX
from fusee.base.logging import PROCESS, logger
from fusee.base.text import decode_text, has_control_characters, stripped_lines
from fusee.cli.app_loader import interceptors_option, load_interceptors, load_module
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.key_option import command_cipher, key_option
from fusee.cli.options import LOG_FORMAT, log_level_option
from fusee.io.host.signals import STOP_SIGNALS, reset_stop_signals_in_children
from fusee.runtime.config import policy_of
from fusee.runtime.config_loader import load_process_config
from fusee.runtime.systemd import SystemdNotifier
from fusee.sdk.registry import chain_of
from fusee.sdk.step import StepSpec, pool_steps_in
from fusee.step_worker.api import StepApi, tls_context
from fusee.step_worker.http_worker import DRAIN_S, HttpWorker, renew_over_http
from fusee.step_worker.hung import KILL_AFTER_S
from fusee.telemetry.export import exporting

LOGGER = logger("fusee.work")
EXIT_S_MAX = 5.0
"""How long the exit handlers get while a function that was cut off still runs."""
_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)


@click.command()
@click.argument("modules", metavar="MODULE...", nargs=-1, required=True)
@click.option(
    "--pool",
    "pools",
    multiple=True,
    required=True,
    metavar="NAME",
    help="A pool to serve. Repeatable.",
)
@click.option(
    "--slots",
    type=click.IntRange(1, STEP_SLOTS_MAX),
    default=1,
    show_default=True,
    metavar="N",
    help="How many steps run at a time.",
)
@click.option(
    "--url",
    "urls",
    multiple=True,
    default=[f"http://127.0.0.1:{WEB_PORT}"],
    show_default=True,
    metavar="URL",
    help="The HTTP API. Repeat it for each replica of a group.",
)
@click.option(
    "--token-file",
    type=_FILE,
    metavar="FILE",
    help="A file with a token that has the role work. An engine of this user on this machine"
    " needs none, unless it has a token file of its own.",
)
@click.option(
    "--ca-file", type=_FILE, metavar="FILE", help="The authority of the API's certificate (PEM)."
)
@click.option(
    "--cert-file",
    type=_FILE,
    metavar="FILE",
    help="A client certificate and its private key, in one file (PEM).",
)
@interceptors_option
@key_option
@click.option(
    "--drain",
    default=f"{DRAIN_S:g}s",
    show_default=True,
    metavar="DURATION",
    help="How long running steps may go on after SIGTERM.",
)
@click.option(
    "--kill-after",
    metavar="DURATION",
    help="How long a function may go on after its timeout, or after its run is terminated or times"
    " out. The process then restarts itself, once its other steps have ended. By default it"
    f" does so after {KILL_AFTER_S:g}s, but only if other work waits for that function.",
)
@click.option(
    "--ready-file",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Create this file once the API has accepted the step worker, for a readiness probe.",
)
@log_level_option
def work(
    *,
    modules: tuple[str, ...],
    pools: tuple[str, ...],
    slots: int,
    urls: tuple[str, ...],
    token_file: Path | None,
    ca_file: Path | None,
    cert_file: Path | None,
    interceptors: str | None,
    drain: str,
    kill_after: str | None,
    ready_file: Path | None,
    log_level: str,
) -> None:
    """Run the functions of each MODULE that have @step(pool=NAME), until SIGTERM.

    The step worker gets its attempts from the HTTP API of an engine, a replica, a worker or a
    server. On the first SIGTERM or Ctrl-C it takes no more, and gives back those that have not
    ended after --drain. A second signal ends it at once.
    """
    drain_s = _seconds_of(drain, "--drain")
    kill_after_s = None if kill_after is None else _seconds_of(kill_after, "--kill-after")
    directory, variables = Path.cwd(), dict(os.environ)  # The application may change both.
    if ready_file is not None:
        ready_file = ready_file.absolute()  # The application may change the working directory.
        _remove_ready_file(ready_file)
    token, files = _token_in(token_file), [one and one.absolute() for one in (ca_file, cert_file)]
    api = StepApi(urls, token, tls_context(*files))
    routes = [partial(renew_over_http, token, files[0], files[1], url) for url in urls]
    steps, chain = _steps_of(modules, pools), chain_of(load_interceptors(interceptors))
    logging.basicConfig(level=log_level.upper(), format=LOG_FORMAT)
    ends: SimpleQueue[Exception | Literal["hung"] | None] = SimpleQueue()

    def on_signal(number: int, frame: object) -> None:
        for stop in STOP_SIGNALS:
            signal.signal(stop, lambda number, frame: os._exit(ExitCode.INTERRUPTED))
        ends.put(None)

    def on_ready() -> None:
        names = " ".join(f"{spec.pool}/{spec.name}" for spec in steps)
        text = "fusee %s runs %s for %s with --slots %d, pid %d"
        LOGGER.info(text, fusee.__version__, names, " ".join(urls), slots, os.getpid())
        if ready_file is not None:
            try:
                ready_file.touch()
            except OSError as error:
                ends.put(ConfigError(f"cannot create --ready-file {ready_file}: {error.strerror}"))
        if "NOTIFY_SOCKET" in os.environ:
            SystemdNotifier(asyncio.get_running_loop(), lambda: False).report_ready()

    config = load_process_config()
    PROCESS.policy = policy_of(config)
    reset_stop_signals_in_children()
    for stop in STOP_SIGNALS:
        signal.signal(stop, on_signal)
    with exporting({"service.name": "fusee-work"}):
        worker = HttpWorker.in_thread(
            steps,
            api,
            slots=slots,
            cipher=command_cipher(),
            interceptors=chain,
            on_failure=ends.put,
            on_ready=on_ready,
            on_hung=lambda: ends.put("hung"),
            kill_after_s=kill_after_s,
            settings=config,
            routes=routes,
        )
        end = ends.get()
        worker.close_thread(drain_s)
    if ready_file is not None:
        with suppress(OSError):
            ready_file.unlink()
    if end == "hung":
        for stop in STOP_SIGNALS:  # The next program would not know of a signal that is handled.
            signal.signal(stop, signal.SIG_DFL)
        end = _restart(directory, variables) if ends.empty() else ends.get()
    if worker.has_left_functions:
        _limit_exit(ExitCode.FAILED if isinstance(end, Exception) else ExitCode.OK)
    if isinstance(end, Exception):
        raise end


def _seconds_of(duration: str, option: str) -> float:
    try:
        return seconds(duration)
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint=option) from None


def _flush_streams() -> None:
    for stream in (sys.stdout, sys.stderr):
        with suppress(OSError, ValueError):
            stream.flush()


def _limit_exit(code: ExitCode) -> None:
    """End the process in time. Python would wait for the threads of a function's executors."""
    timer = threading.Timer(EXIT_S_MAX, os._exit, [code])
    timer.daemon = True
    timer.start()
    _flush_streams()


def _restart(directory: Path, variables: dict[str, str]) -> CommandFailed:
    """Execute the same command in this process. Python has no other way to end a thread.

    This returns only if it fails.
    """
    LOGGER.diagnose("hung-step", "the step worker restarts itself, to end its hung functions")
    _flush_streams()
    try:
        os.chdir(directory)
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], variables)
    except OSError as error:
        text = f"cannot restart the step worker ({error}); start it again"
        return CommandFailed(ExitCode.FAILED, text)


def _steps_of(modules: tuple[str, ...], pools: tuple[str, ...]) -> list[StepSpec]:
    """Import the modules, and return their steps of the given pools."""
    if "" not in sys.path:
        sys.path.insert(0, "")
    found: dict[tuple[str, str], StepSpec] = {}
    for name in modules:
        module = load_module(name.partition(":")[0], "name it as in an import: shop.steps")
        for spec in pool_steps_in(module):
            if found.setdefault((spec.pool, spec.name), spec).fn is not spec.fn:
                raise click.UsageError(
                    f"two steps of pool {spec.pool!r} are called {spec.name!r}; give one of them"
                    " another name= in @step"
                )
    known = sorted({pool for pool, _ in found})
    for pool in pools:
        if pool not in known:
            raise click.UsageError(
                f"no function in {', '.join(modules)} has @step(pool={pool!r}); name the module"
                f" that defines or imports the steps (pools there: {', '.join(known) or 'none'})"
            )
    return [spec for spec in found.values() if spec.pool in pools]


def _remove_ready_file(path: Path) -> None:
    """Remove the empty file that a crashed process has left. Any other file is the user's."""
    if not os.access(path.parent, os.W_OK | os.X_OK):
        raise ConfigError(f"--ready-file {path} must be in a directory that you can write to")
    if path.exists() and (path.stat().st_size or not path.is_file()):
        raise ConfigError(f"--ready-file {path} exists and is not an empty file; name another")
    path.unlink(missing_ok=True)


def _token_in(path: Path | None) -> str:
    if path is None:
        return ""
    try:
        lines = stripped_lines(decode_text(path.read_bytes()))
    except UnicodeError:
        lines = []
    tokens = [line for line in lines if line and not line.startswith("#")]
    if len(tokens) != 1:
        raise ConfigError(f"--token-file {path} must have one line, with only the token")
    if has_control_characters(tokens[0]):
        raise ConfigError(f"--token-file {path} has control characters; write the token again")
    return tokens[0]
