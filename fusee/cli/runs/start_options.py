"""The options of `fusee runs start` that become part of the run: delay, time limit and memo."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, TypeVar, cast

import click
import msgspec

from fusee.api.run_options import RunOptions
from fusee.base.durations import LATEST_US
from fusee.base.errors import PayloadError
from fusee.cli.options import TEXT, Seconds

F = TypeVar("F", bound=Callable[..., Any])

_SECONDS_MAX = LATEST_US // 1_000_000
_OPTIONS = (
    click.option(
        "--delay",
        "delay_s",
        type=Seconds(0, _SECONDS_MAX),
        metavar="DURATION",
        help="How long the run waits before its code begins, such as 2h.",
    ),
    click.option(
        "--run-timeout",
        "run_timeout_s",
        type=Seconds(0.001, _SECONDS_MAX),
        metavar="DURATION",
        help="The run's time limit, from the end of its delay. [default: none]",
    ),
    click.option(
        "--timeout-grace",
        "grace_s",
        type=Seconds(0, _SECONDS_MAX),
        metavar="DURATION",
        help="How long the code may clean up after --run-timeout. [default: 30s]",
    ),
    click.option(
        "--memo", type=TEXT, metavar="JSON", help="A JSON object that `runs show` displays."
    ),
)


def run_options(command: F) -> F:
    """Add these options to a command, and pass them as `options`, or None if there are none."""

    @functools.wraps(command)
    def run(
        *args: Any,
        delay_s: float | None,
        run_timeout_s: float | None,
        grace_s: float | None,
        memo: str | None,
        **kwargs: Any,
    ) -> Any:
        options = RunOptions().updated(delay_s, run_timeout_s, grace_s)
        if memo is not None:
            options = _with_memo(options, memo)
        return command(*args, options=None if options.is_empty else options, **kwargs)

    decorated: Any = run
    for option in reversed(_OPTIONS):
        decorated = option(decorated)
    return cast("F", decorated)


def _with_memo(options: RunOptions, text: str) -> RunOptions:
    try:
        return options.updated(memo=msgspec.json.decode(text, type=dict[str, Any]))
    except (msgspec.DecodeError, RecursionError):
        problem = """expected a JSON object, such as '{"ticket": "T-7"}'"""
    except PayloadError as error:
        problem = str(error)
    raise click.BadParameter(problem, param_hint="--memo")
