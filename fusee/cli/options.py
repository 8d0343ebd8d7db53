"""Options that commands share."""

import math
import os
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

import click

from fusee.base import durations
from fusee.base.addresses import is_written_as_url, parse_server_url
from fusee.base.limits import ORDINAL_MAX
from fusee.base.names import check_id, check_name, check_reason
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.host_config import configured_directory
from fusee.cli.output import FORMATS, TABLE
lazy from fusee.client.actor import acting_as, process_user
lazy from fusee.log import superblock
lazy from fusee.wire.worker_messages import SERVER_SOCKET_FILE

SECONDS_MAX = 1_000_000
"""The longest timeout. A socket waits for at most 2**31 ms."""

output_option = click.option(
    "-o",
    "--output",
    type=click.Choice(FORMATS, case_sensitive=False),
    default=TABLE,
    show_default=True,
    help="The output format.",
)

LOG_FORMAT = "%(asctime)s %(levelname)s %(message)s"
log_level_option = click.option(
    "--log-level",
    type=click.Choice(["debug", "info", "warning", "error"], case_sensitive=False),
    default="info",
    show_default=True,
    help="The lowest level that is logged, unless your code sets up logging itself.",
)


class _Directory(click.Path):
    """The type of `--dir`. Workers read the same setting, so on their hosts it holds a URL."""

    def __init__(self, of_url: Callable[[str], Path | None]) -> None:
        """`of_url` gives the option's value for the URL of a server, or fails the command."""
        super().__init__(path_type=Path)
        self._of_url = of_url

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return a path, or what `of_url` returns."""
        if isinstance(value, str) and is_written_as_url(value):
            return self._of_url(value)
        return super().convert(value, param, ctx)


def require_directory(directory: Path | None) -> Path:
    """Return the value of `optional_dir_option`, or fail with exit code 9 if it is None."""
    if directory is None:
        raise CommandFailed(
            ExitCode.NOT_FOUND,
            "the directory setting is a URL for workers and clients, and names no data directory"
            " that this user can read. On the server's host, give its directory with --dir; for a"
            " group of servers, give a replica's address with --seed",
        )
    return directory


def _refuse_url(text: str) -> NoReturn:
    raise click.UsageError(
        "the directory setting is the URL of a server; start a worker with `fusee run`, or give"
        " this command a directory with --dir"
    )


def _directory_of_socket(text: str) -> Path | None:
    """Return the data directory that holds the socket of a URL; None for any other URL."""
    try:
        url = parse_server_url(text)
    except ValueError:
        return None
    if url is None or not url.is_unix:
        return None
    socket = Path(url.addresses[0])
    is_default = socket.name == SERVER_SOCKET_FILE
    return socket.parent if is_default and os.path.exists(socket.parent / superblock.FILE) else None


def _dir_option[F: Callable[..., Any]](kind: click.Path) -> Callable[[F], F]:
    return click.option(
        "--dir",
        "directory",
        type=kind,
        envvar="FUSEE_DIR",
        show_envvar=True,
        default=configured_directory,
        show_default="dir of the configuration, or ./.fusee",
        help="The engine's data directory.",
    )


def dir_option[F: Callable[..., Any]](command: F) -> F:
    """Add `--dir` to a command that inspects or changes the directory of another process."""
    kind = _Directory(lambda url: require_directory(_directory_of_socket(url)))
    return _dir_option(kind)(command)


def optional_dir_option[F: Callable[..., Any]](command: F) -> F:
    """Like `dir_option`, but the value is None if the setting is a URL that names no directory."""
    return _dir_option(_Directory(_directory_of_socket))(command)


def own_dir_option[F: Callable[..., Any]](command: F) -> F:
    """Add `--dir` to a command that runs workflows. It must not take over a server's directory."""
    return _dir_option(_Directory(_refuse_url))(command)


class Seconds(click.FloatRange):
    """An option type for a number of seconds, or a duration such as "2 min"."""

    def __init__(self, min_s: float, max_s: float = SECONDS_MAX, *, min_open: bool = False) -> None:
        super().__init__(min_s, max_s, min_open=min_open)

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        """Return the seconds, or fail with a usage error."""
        try:
            number = float(value)
        except ValueError:
            try:
                # A negative duration would parse as 0. Keep the sign, so that the range check
                # rejects it.
                sign = -1 if value.strip().startswith("-") else 1
                number = sign * durations.seconds(value.strip().removeprefix("-"))
            except ValueError as error:
                self.fail(str(error), param, ctx)
        seconds: float = super().convert(number, param, ctx)
        if math.isnan(seconds):  # NaN passes any range check.
            self.fail(f"{value} is not a number of seconds", param, ctx)
        return seconds


def waiting_option[F: Callable[..., Any]](
    text: str, default_s: float, max_s: float = SECONDS_MAX
) -> Callable[[F], F]:
    """Return a `--timeout` option with the help text `text`."""
    return click.option(
        "--timeout",
        "timeout_s",
        type=Seconds(0, max_s, min_open=True),
        default=default_s,
        show_default=True,
        metavar="SECONDS",
        help=f"{text} Also takes a duration, such as 2m.",
    )


timeout_option = waiting_option(
    "How long to wait for the process that has the directory open.", 60.0
)


if TYPE_CHECKING:
    _TextType = click.ParamType[str]
else:
    _TextType = click.ParamType  # Generic for the type checker only, before click 8.4.


class _Checked(_TextType):
    """An option type for text that one of the engine's validation functions must accept."""

    def __init__(self, name: str, check: Callable[[str], str]) -> None:
        self.name = name
        self._check = check

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Return the text, or fail with a usage error."""
        try:
            return self._check(value)
        except ValueError as error:
            self.fail(str(error), param, ctx)


def _unicode(value: str) -> str:
    try:
        value.encode()
    except UnicodeEncodeError:
        raise ValueError(f"{value[:40]!r} is not valid UTF-8") from None
    return value


TEXT = _Checked("text", _unicode)
RUN_ID = _Checked("id", check_id)
NAME = _Checked("name", check_name)
SIGNAL_ID = _Checked("signal id", lambda value: check_id(value, what="signal's ID"))
REASON = _Checked("reason", check_reason)


def reason_option[F: Callable[..., Any]](command: F) -> F:
    """Add `--reason`, which goes with each request that the command sends (CT-14)."""

    def use(ctx: click.Context, param: click.Parameter, reason: str) -> None:
        if reason:
            ctx.with_resource(acting_as(process_user(), reason))

    text = "Why; the engine records or logs it with your user name."
    return click.option(
        "--reason",
        type=REASON,
        default="",
        metavar="TEXT",
        help=text,
        expose_value=False,
        callback=use,
    )(command)


ORDINAL = click.IntRange(1, ORDINAL_MAX)

run_argument = click.argument("workflow_id", metavar="ID", type=RUN_ID)
run_option = click.option(
    "--run",
    "ordinal",
    type=ORDINAL,
    metavar="N",
    help="The run's number within its ID, starting at 1. [default: the newest]",
)
