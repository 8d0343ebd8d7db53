"""The options of `fusee runs start` that become part of the run, such as its delay and queue."""

import functools
from collections.abc import Callable
from typing import Any, cast

import click
import msgspec

from fusee.api.run_options import RunOptions
from fusee.base.durations import LATEST_US
from fusee.base.errors import PayloadError
from fusee.base.limits import PRIORITY_MAX
from fusee.cli.options import NAME, TEXT, Seconds
from fusee.sdk.queues import with_queue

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
        help="The run's time limit, from the end of its delay or its admission. [default: none]",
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
    click.option(
        "--header",
        "headers",
        type=TEXT,
        multiple=True,
        metavar="NAME=VALUE",
        help="A header for the run's steps and children. Repeatable.",
    ),
    click.option(
        "--debounce",
        type=Seconds(0.001, _SECONDS_MAX),
        metavar="DURATION",
        help="Begin only when no start of this ID has come for this long, with the newest input.",
    ),
    click.option(
        "--debounce-max",
        type=Seconds(0.001, _SECONDS_MAX),
        metavar="DURATION",
        help="The longest time for which further starts put the run off.",
    ),
)
_QUEUE_OPTIONS = (
    click.option(
        "--queue", type=NAME, metavar="NAME", help="The queue. [default: that of the workflow]"
    ),
    click.option(
        "--queue-key",
        type=TEXT,
        metavar="KEY",
        help="The key within the queue, such as a customer.",
    ),
    click.option(
        "--priority",
        type=click.IntRange(-PRIORITY_MAX, PRIORITY_MAX),
        metavar="N",
        help="A queue admits higher priorities first.",
    ),
    click.option(
        "--queue-timeout",
        type=Seconds(0.001, _SECONDS_MAX),
        metavar="DURATION",
        help="How long a run may wait in its queue. [default: no limit]",
    ),
)


def queue_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options of a queue to a command, and pass them as `queued`, a `RunOptions`."""

    @functools.wraps(command)
    def run(
        *args: Any,
        queue: str | None,
        queue_key: str | None,
        priority: int | None,
        queue_timeout: float | None,
        **kwargs: Any,
    ) -> Any:
        queued = with_queue(RunOptions(), queue, priority, queue_timeout, queue_key)
        return command(*args, queued=queued, **kwargs)

    decorated: Any = run
    for option in reversed(_QUEUE_OPTIONS):
        decorated = option(decorated)
    return cast("F", decorated)


def run_options[F: Callable[..., Any]](command: F) -> F:
    """Add these options to a command, and pass them as `options`, or None if there are none."""

    @functools.wraps(command)
    def run(
        *args: Any,
        delay_s: float | None,
        run_timeout_s: float | None,
        grace_s: float | None,
        memo: str | None,
        headers: tuple[str, ...],
        debounce: float | None,
        debounce_max: float | None,
        queued: RunOptions,
        **kwargs: Any,
    ) -> Any:
        try:
            options = queued.updated(delay_s, run_timeout_s, grace_s).debounced(
                debounce, debounce_max
            )
            options.check_policy(kwargs["on_conflict"], kwargs["reuse"])
        except ValueError as error:
            raise click.UsageError(str(error)) from None
        if memo is not None:
            options = _with_memo(options, memo)
        options = with_headers(options, headers)
        return command(*args, options=None if options.is_empty else options, **kwargs)

    decorated: Any = queue_options(run)
    for option in reversed(_OPTIONS):
        decorated = option(decorated)
    return cast("F", decorated)


def with_headers(options: RunOptions, texts: tuple[str, ...]) -> RunOptions:
    """Return the options with the values of `--header`."""
    parts = [text.partition("=") for text in texts]
    headers = {name: value for name, _, value in parts}
    if not all(name and equals for name, equals, _ in parts) or len(headers) < len(parts):
        raise click.BadParameter("give each header once, as NAME=VALUE", param_hint="--header")
    try:
        return options.with_headers(headers)
    except PayloadError as error:
        raise click.BadParameter(str(error), param_hint="--header") from None


def _with_memo(options: RunOptions, text: str) -> RunOptions:
    try:
        return options.updated(memo=msgspec.json.decode(text, type=dict[str, Any]))
    except msgspec.DecodeError, RecursionError:
        problem = """expected a JSON object, such as '{"ticket": "T-7"}'"""
    except PayloadError as error:
        problem = str(error)
    raise click.BadParameter(problem, param_hint="--memo")
