"""Apply a command to every run that matches a query, one run at a time and at a limited rate.

The actions are idempotent, so repeating an interrupted command finishes the job.
"""

from __future__ import annotations

import re
import sys
import time
from collections.abc import Callable, Container, Iterable
from contextlib import redirect_stdout
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

import click
import msgspec

from fusee.admin.messages import RefusalKind
from fusee.api.requests import CountRunsRequest
from fusee.base.durations import seconds
from fusee.cli.exit_codes import CommandFailed, ExitCode, failure_of
from fusee.cli.options import SECONDS_MAX
from fusee.cli.output import print_note, visible
from fusee.cli.runs.list import RunListPrinter, parsed, run_exists
from fusee.search.expressions import as_of, text_of

if TYPE_CHECKING:
    from fusee.cli.target.caller import Target
    from fusee.engine.projection.fold import RunKey

F = TypeVar("F", bound=Callable[..., Any])
T = TypeVar("T")
_RATE = re.compile(r"\s*([0-9]+(?:\.[0-9]+)?)\s*(?:(?:/|per )\s*([A-Za-z]+)\s*)?")
_REFUSALS = (ExitCode.REFUSED, ExitCode.NOT_FOUND)
_CHAIN_ENDED = (RefusalKind.FINISHED, RefusalKind.NOT_FOUND)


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


def for_each(
    target: Target,
    bulk: BulkOptions,
    what: str,
    act: Callable[[RunKey], object],
    resume_hint: str = "",
    *,
    follows_chains: bool = False,
) -> int:
    """Apply `act` to the runs that match a query, in the query's order. Return their number.

    Fails like `each`. Set `follows_chains` if the query selects running runs and `act` reaches the
    newest run of a continue-as-new chain through any run of that chain (CN-4). An ID has at most
    one running run, so that run is checked against the query again, while `act` gets the listed
    run. If the two are not in the same chain, the engine refuses.
    """
    no_engine = f"no process has {target.directory} open: start your application"
    in_any_order = msgspec.structs.replace(parsed(bulk.query), order=None)
    total = target.call(CountRunsRequest(text_of(in_any_order)), no_engine=no_engine).total
    if not total:
        return 0
    if not bulk.is_agreed and not sys.stdin.isatty():
        raise CommandFailed(ExitCode.USAGE, f"{total} runs match; add --yes to {what}")
    # List the runs before the prompt: the user does not agree to runs that match only later.
    runs, still_matches = _select_runs(target, bulk.query, follows_chains)
    if runs and not bulk.is_agreed:
        # This adds two conditions. If the query becomes too long, fail before the prompt.
        still_matches(runs[0])
        with redirect_stdout(sys.stderr):  # Older versions of click write a space to stdout.
            click.confirm(f"{what}: {len(runs)} runs?", abort=True, err=True)
    named = ((f"{run[0]}/{run[1]}", run) for run in runs)
    outdated = _CHAIN_ENDED if follows_chains else ()
    return each(named, act, bulk.pause_s, resume_hint, still_matches, outdated)


def _select_runs(
    target: Target, query: str, follows_chains: bool
) -> tuple[list[RunKey], Callable[[RunKey], bool]]:
    """Return the matching runs, and a function that checks whether one of them still matches."""
    # Fix the value of `now`, or runs would age out of `started > now - 1h` while they wait.
    search = as_of(parsed(query), time.time_ns() // 1000)
    runs: list[RunKey] = []
    # Remember each attribute's type: the query must stay valid after the last run with that
    # attribute is deleted.
    keys: dict[str, int] = {}
    for row in RunListPrinter(target, text_of(search)).rows(None):
        runs.append((row.id, row.ordinal))
        named = (name for name in row.attributes if name.lower() in query.lower())
        keys |= {name: int(row.attributes[name].kind) for name in named}
    if follows_chains:
        runs = newest_of_each(runs)
    return runs, lambda run: run_exists(target, *run, search.where, keys, or_later=follows_chains)


def newest_of_each(runs: list[RunKey]) -> list[RunKey]:
    """Keep the newest run of each ID. A run that continues as new may be on two pages of a list."""
    newest = dict(sorted(runs))
    return [run for run in runs if newest[run[0]] == run[1]]


def each(
    runs: Iterable[tuple[str, T]],
    act: Callable[[T], object],
    pause_s: float = 0.0,
    resume_hint: str = "",
    still_matches: Callable[[T], bool] = lambda _: True,
    outdated: Container[str] = (),
) -> int:
    """Apply `act` to each `(name, run)` pair. Return the number of runs that it succeeded for.

    Each refusal is printed, and the command fails at the end. If the command is interrupted, the
    message says how many runs were done and how to resume. A refusal whose kind is in `outdated`
    only means that the run no longer matches.
    """
    done = refused = skipped = 0
    where, due_s = "", time.monotonic()
    try:
        for name, run in runs:
            where = f", at {visible(name)}"
            time.sleep(max(0.0, due_s - time.monotonic()))
            due_s = max(due_s + pause_s, time.monotonic())
            try:
                if still_matches(run):
                    act(run)
                    done += 1
                else:
                    skipped += 1
            except CommandFailed as failure:
                if failure.kind in outdated:
                    skipped += 1
                elif failure.exit_code in _REFUSALS:
                    refused += 1
                    print_note(f"{name}: {failure.message}")
                else:
                    raise
            where = ""
    except KeyboardInterrupt:
        print_note(f"interrupted after {done} runs{resume_hint}")
        raise
    except Exception as error:
        failed = error if isinstance(error, CommandFailed) else failure_of(error)
        if failed is None:
            raise
        text = f"after {done} runs{where}: {failed.message}{resume_hint}"
        raise CommandFailed(ExitCode(failed.exit_code), text) from None
    finally:
        if skipped:
            print_note(f"skipped {skipped} runs that no longer match")
    if refused:
        raise CommandFailed(ExitCode.FAILED, f"{done} runs done, {refused} refused{resume_hint}")
    return done
