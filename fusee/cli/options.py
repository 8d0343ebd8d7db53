"""Options that commands share."""

from __future__ import annotations

import math
import os
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click

from fusee.base import durations
from fusee.base.addresses import is_written_as_url, parse_server_url
from fusee.base.limits import ORDINAL_MAX
from fusee.base.names import check_id, check_name, check_reason
from fusee.cli.host_config import configured_directory
from fusee.cli.output import FORMATS, TABLE

F = TypeVar("F", bound=Callable[..., Any])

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


class _DirectoryOrSocket(click.Path):
    """An option type for a data directory, which the URL of its server's socket also names.

    Workers and commands read the same setting, and on a worker's host it holds a URL.
    """

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the directory. Any other URL is left for the command that uses it to refuse."""
        if isinstance(value, str) and is_written_as_url(value):
            value = _directory_of_socket(value) or value
        return super().convert(value, param, ctx)


def _directory_of_socket(text: str) -> Path | None:
    # Imported here, because most commands are given no URL.
    from fusee.log import superblock
    from fusee.wire.worker_messages import SERVER_SOCKET_FILE

    try:
        url = parse_server_url(text)
    except ValueError:
        return None
    if url is None or not url.is_unix:
        return None
    socket = Path(url.addresses[0])
    is_default = socket.name == SERVER_SOCKET_FILE
    return socket.parent if is_default and os.path.exists(socket.parent / superblock.FILE) else None


def _dir_option(kind: click.Path) -> Callable[[F], F]:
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


def dir_option(command: F) -> F:
    """Add `--dir` to a command that inspects or changes the directory of another process."""
    return _dir_option(_DirectoryOrSocket(path_type=Path))(command)


def own_dir_option(command: F) -> F:
    """Add `--dir` to a command that runs workflows. It must not take over a server's directory."""
    return _dir_option(click.Path(path_type=Path))(command)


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


def waiting_option(text: str, default_s: float, max_s: float = SECONDS_MAX) -> Callable[[F], F]:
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
ORDINAL = click.IntRange(1, ORDINAL_MAX)

run_argument = click.argument("workflow_id", metavar="ID", type=RUN_ID)
run_option = click.option(
    "--run",
    "ordinal",
    type=ORDINAL,
    metavar="N",
    help="The run's number within its ID, starting at 1. [default: the newest]",
)
