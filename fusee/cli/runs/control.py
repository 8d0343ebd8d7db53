"""`fusee runs cancel`, `terminate`, `pause` and `resume`: by ID, or for all runs of a query."""

import functools
import os
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

import click
from msgspec.structs import replace

from fusee.admin.messages import RefusalKind
from fusee.api.encryption import REASON_DROPPED
from fusee.api.requests import ControlRequest, ControlVerb
from fusee.cli.exit_codes import CommandFailed
from fusee.cli.options import REASON, RUN_ID, output_option, run_option
from fusee.cli.output import JSON, TSV, print_json, print_note, print_tsv, print_warning, visible
from fusee.cli.runs.bulk import BulkCommand, BulkOptions, bulk_options, each
from fusee.cli.runs.run_ref import resolve_and_ask
from fusee.cli.target.caller import Target, target_options
from fusee.engine.reports.list_types import NO_CODE
from fusee.wire.worker_messages import NO_WORKER
lazy from fusee.engine.command_types import ControlResult

_ADVICE = "the request may or may not be durable. Check with `fusee runs show`, or repeat it"


class _Verb(NamedTuple):
    """One of the four commands, with the texts in which they differ."""

    name: ControlVerb
    help: str
    question: str
    """Completes "add --yes to ..."."""
    done: str
    unchanged: str


_VERBS = (
    _Verb(
        "cancel",
        "Ask runs (ID or ID/N) to stop, and let their code clean up.\n\nReturns once the request is"
        " durable. The code gets CancelledError where it waits. A held or paused run gets it when"
        " its code runs again.",
        "cancel them",
        "requested the cancellation of",
        "was already asked to cancel",
    ),
    _Verb(
        "terminate",
        "End runs (ID or ID/N) at once, without running their code.\n\nReturns once the end is"
        " durable. No cleanup runs, and the results of running steps are dropped.",
        "terminate them without cleanup",
        "terminated",
        "",
    ),
    _Verb(
        "pause",
        "Stop runs (ID or ID/N) from advancing until they are resumed.\n\nRunning steps finish, but"
        " no step starts. Signals are buffered, and a run's timeout still applies.",
        "pause them",
        "paused",
        "was already paused",
    ),
    _Verb(
        "resume",
        "Let paused runs (ID or ID/N) continue.",
        "resume them",
        "resumed",
        "is not paused",
    ),
)


def _make_command(verb: _Verb) -> click.Command:
    @click.command(verb.name, help=verb.help)
    @click.argument("names", metavar="[ID]...", type=RUN_ID, nargs=-1)
    @click.option(
        "--reason", type=REASON, default="", metavar="TEXT", help="Why; `runs show` displays it."
    )
    @bulk_options("running")
    @run_option
    @target_options
    @output_option
    @click.pass_context
    def command(
        ctx: click.Context,
        names: tuple[str, ...],
        reason: str,
        query: str | None,
        pause_s: float,
        is_agreed: bool,
        ordinal: int | None,
        target: Target,
        output: str,
    ) -> None:
        if bool(names) is (query is not None):
            ctx.fail("expected IDs, or --query")
        if ordinal is not None and len(names) != 1:
            ctx.fail(
                "--run names a run of one ID; write ID/N for several, and run = 2 with --query"
            )
        if query is None:
            _apply_to_named(target, verb, reason, names, ordinal, output)
        else:
            bulk = BulkOptions(query, pause_s, is_agreed)
            _apply_to_matching(target, verb, reason, bulk, output)
        if verb.name in ("cancel", "terminate"):
            _warn_of_children(target, verb)

    return command


cancel, terminate, pause, resume = map(_make_command, _VERBS)


def _settle(
    target: Target, request: ControlRequest, outcome: Callable[[], ControlResult]
) -> ControlResult:
    """Return the result of a request. A server without a worker gets it again without a reason."""
    try:
        return outcome()
    except CommandFailed as failure:
        lacks_key = request.reason and failure.kind == RefusalKind.KEY_MISSING
        if not lacks_key or not (NO_WORKER in failure.message or _has_no_worker(target)):
            raise
        result = target.call(replace(request, reason=""), advice=_ADVICE)
        print_note(f"{visible(request.workflow_id)}/{result.ordinal}: {REASON_DROPPED}")
        return result


def _warn_of_children(target: Target, verb: _Verb) -> None:
    """A paused engine delivers no message, and a child may start a step before it gets one."""
    with suppress(CommandFailed):  # The request itself has succeeded.
        if (info := target.info()) is not None and info.is_paused:
            print_warning(
                "the engine is paused, so children learn of this only after `fusee backup resume`,"
                f" and may run a step first. To prevent that, {verb.name} them and their own"
                f" children too: fusee runs {verb.name} --query \"parent = 'ID'\""
            )


def _has_no_worker(target: Target) -> bool:
    """Return whether the target is a server that must record the request itself (SV-17)."""
    info = target.info()
    report = None if info is None else info.workers
    return report is not None and all(worker.is_leaving for worker in report.workers)


def _apply_to_named(
    target: Target,
    verb: _Verb,
    reason: str,
    names: tuple[str, ...],
    ordinal: int | None,
    output: str,
) -> None:
    results: list[tuple[str, ControlResult]] = []

    def send(workflow_id: str, number: int | None) -> None:
        request = ControlRequest(workflow_id, number, verb.name, reason, os.urandom(16))
        result = _settle(target, request, lambda: target.call(request, advice=_ADVICE))
        results.append((workflow_id, result))

    def act(text: str) -> None:
        resolve_and_ask(target, text, ordinal, send)

    try:
        if len(names) == 1:
            act(names[0])
        else:
            with target.keeping_connection():
                each(names, act)
    finally:
        if results:
            _print_results(verb, results, output)


def _print_results(verb: _Verb, results: list[tuple[str, ControlResult]], output: str) -> None:
    if output == JSON:
        runs = [{"id": name, "run": r.ordinal, "changed": r.has_changed} for name, r in results]
        print_json({"action": verb.name, "runs": runs})
    elif output == TSV:
        rows = [(name, str(r.ordinal), str(r.has_changed).lower()) for name, r in results]
        print_tsv(("ID", "RUN", "CHANGED"), rows)
    for name, result in results:
        run = f"{visible(name)}/{result.ordinal}"
        if output not in (JSON, TSV):
            done = f"{verb.done} {run} (durable)"
            click.echo(done if result.has_changed else f"{run} {verb.unchanged}")
        if verb.name == "cancel" and result.is_paused:
            print_note(f"{run} is paused, so it cleans up only after `fusee runs resume`")
        elif verb.name == "cancel" and result.held is not None:
            cause = "its code is not loaded" if result.held == NO_CODE else f"held ({result.held})"
            print_note(
                f"{run}: {cause}, so it cleans up only when its code runs again;"
                " `fusee runs terminate` ends it without cleanup"
            )


def _apply_to_matching(
    target: Target, verb: _Verb, reason: str, bulk: BulkOptions, output: str
) -> None:
    template = ControlRequest("", None, verb.name, reason, os.urandom(16))
    settle, hint = functools.partial(_settle, target), "; to continue, repeat the command"
    result = BulkCommand(target, bulk, template, _ADVICE, settle, hint).run(verb.question)
    changed, unchanged = result.changed, result.unchanged
    if output == JSON:
        print_json({"action": verb.name, "changed": changed, "unchanged": unchanged})
    elif output == TSV:
        print_tsv(("CHANGED", "UNCHANGED"), [(str(changed), str(unchanged))])
    else:
        rest = f"; {unchanged} needed no change" if unchanged else ""
        click.echo(f"{verb.done} {changed} runs (durable){rest}")
