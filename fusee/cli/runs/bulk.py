"""The options, the prompt and the messages of a command that acts on many runs.

`fusee.client.bulk` selects the runs and sends the requests, here one at a time, at a limited rate.
"""

from __future__ import annotations

import re
import sys
import time
from collections.abc import Callable, Coroutine, Generator, Iterable
from contextlib import contextmanager, redirect_stdout
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar, cast

import click

from fusee.admin.messages import Refusal, RefusalKind
from fusee.base.durations import seconds
from fusee.base.format_levels import INITIAL_LEVEL
from fusee.cli.exit_codes import CommandFailed, ExitCode, failure_of
from fusee.cli.options import SECONDS_MAX
from fusee.cli.output import print_note, visible
from fusee.cli.runs.list import parsed

if TYPE_CHECKING:
    from fusee.api.requests import Request
    from fusee.cli.target.caller import Target
    from fusee.engine.reports.list_types import BulkResult

F = TypeVar("F", bound=Callable[..., Any])
T = TypeVar("T")
_RATE = re.compile(r"\s*([0-9]+(?:\.[0-9]+)?)\s*(?:(?:/|per )\s*([A-Za-z]+)\s*)?")
_REFUSALS = (ExitCode.REFUSED, ExitCode.NOT_FOUND)


class BulkOptions(NamedTuple):
    """The options of a command that acts on all runs that match a query."""

    query: str
    pause_s: float
    is_agreed: bool


def _query(ctx: click.Context, param: click.Parameter, value: str | None) -> str | None:
    # An empty condition usually comes from an unset variable in a script, so it does not mean "all
    # runs".
    if value is not None and parsed(value).where is None:
        raise click.BadParameter('it has no condition; for all runs write "run > 0"', ctx, param)
    return value


def _pause_s(ctx: click.Context, param: click.Parameter, value: str) -> float:
    match = _RATE.fullmatch(value)
    if match is None or not float(match[1]):
        raise click.BadParameter(f"{value!r}: write it like 40/s or 10/m", ctx, param)
    try:
        pause_s = seconds(f"1{match[2] or 's'}") / float(match[1])
    except ValueError:
        raise click.BadParameter(f"{value!r}: write it like 40/s or 10/m", ctx, param) from None
    if pause_s > SECONDS_MAX:
        text = f"{value!r} is less than one run in {SECONDS_MAX:,} seconds"
        raise click.BadParameter(text, ctx, param)
    return pause_s


def bulk_options(which: str) -> Callable[[F], F]:
    """Return a decorator that adds the bulk options. `which` describes the runs in the help."""
    options = (
        click.option(
            "--query",
            metavar="QUERY",
            callback=_query,
            help=f"Act on all {which} runs that match, instead of on one ID. A time without an"
            " offset is in UTC.",
        ),
        click.option(
            "--rate",
            "pause_s",
            metavar="N/s",
            default="50/s",
            show_default=True,
            callback=_pause_s,
            help="With --query: the number of runs to process per second.",
        ),
        click.option(
            "--yes", "is_agreed", is_flag=True, help="With --query: do not ask for confirmation."
        ),
    )

    def add(command: F) -> F:
        for option in reversed(options):
            command = option(command)
        return command

    return add


class _BlockingCaller:
    """A `Caller` that needs no event loop. It passes each request for a run to `send`."""

    format_level = INITIAL_LEVEL

    def __init__(self, target: Target, kind: type, send: Callable[[Any], object]) -> None:
        self._target, self._kind, self._send = target, kind, send

    async def call(self, request: Request[T]) -> T:
        """See `Caller.call`."""
        if type(request) is self._kind:
            return cast("T", self._send(request))
        no_engine = f"no process has {self._target.directory} open: start your application"
        return self._target.call(request, no_engine=no_engine)


def _complete(work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that only awaits a `_BlockingCaller`, so that Ctrl-C ends it at once."""
    try:
        work.send(None)
    except StopIteration as ended:
        return cast("T", ended.value)
    raise AssertionError("a blocking caller never suspends")


def _refusal_of(error: Exception) -> Refusal:
    if isinstance(error, CommandFailed):
        return Refusal(error.kind, error.message)
    return Refusal(RefusalKind.INTERNAL, "")


def for_each(
    target: Target,
    options: BulkOptions,
    what: str,
    template: Request[Any],
    send: Callable[[Any], object],
    resume_hint: str = "",
) -> BulkResult:
    """Have `send` execute a request for each run of a query, in the query's order.

    `what` completes "add --yes to ...". This fails like `each`.
    """
    from fusee.client import bulk  # It imports asyncio.

    caller = _BlockingCaller(target, type(template), send)
    # List the runs before the prompt: the user does not agree to runs that match only later.
    selection = _complete(bulk.select(caller, template, options.query))
    if selection.runs and not options.is_agreed:
        total = len(selection.runs)
        if not sys.stdin.isatty():
            raise CommandFailed(ExitCode.USAGE, f"{total} runs match; add --yes to {what}")
        with redirect_stdout(sys.stderr):  # Older versions of click write a space to stdout.
            click.confirm(f"{what}: {total} runs?", abort=True, err=True)
    call = bulk.BulkCall(caller, template, selection, is_serial=True, refusal_of=_refusal_of)
    due_s = time.monotonic()
    try:
        while (run := call.next_run) is not None:
            with _at_run(str(run), call.result.done + call.result.unchanged, resume_hint):
                time.sleep(max(0.0, due_s - time.monotonic()))
                due_s = max(due_s + options.pause_s, time.monotonic())
                for failure in _complete(call.step()):
                    print_note(f"{run}: {failure.message}")
    finally:
        if unmatched := call.result.skipped - (call.superseded - selection.superseded):
            print_note(f"skipped {unmatched} runs that no longer match")
        if call.superseded:
            print_note(f"skipped {call.superseded} runs that are not the newest of their ID")
    result = call.result
    _check_none_refused(result.done + result.unchanged, result.failed, resume_hint)
    return result


def each(names: Iterable[str], act: Callable[[str], object]) -> None:
    """Apply `act` to each run that the user has named.

    Each refusal is printed, and the command fails at the end. If the command is interrupted, the
    message says how many runs were done.
    """
    done = refused = 0
    for name in names:
        with _at_run(name, done):
            try:
                act(name)
                done += 1
            except CommandFailed as failure:
                if failure.exit_code not in _REFUSALS:
                    raise
                refused += 1
                print_note(f"{name}: {failure.message}")
    _check_none_refused(done, refused)


@contextmanager
def _at_run(name: str, done: int, resume_hint: str = "") -> Generator[None]:
    """If the command ends at this run, say how far it has come and how to resume it."""
    try:
        yield
    except KeyboardInterrupt:
        print_note(f"interrupted after {done} runs{resume_hint}")
        raise
    except Exception as error:
        failed = error if isinstance(error, CommandFailed) else failure_of(error)
        if failed is None:
            raise
        text = f"after {done} runs, at {visible(name)}: {failed.message}{resume_hint}"
        raise CommandFailed(ExitCode(failed.exit_code), text) from None


def _check_none_refused(done: int, refused: int, resume_hint: str = "") -> None:
    if refused:
        raise CommandFailed(ExitCode.FAILED, f"{done} runs done, {refused} refused{resume_hint}")
