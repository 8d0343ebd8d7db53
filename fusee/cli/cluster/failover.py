"""`fusee cluster failover`: make another replica the primary, and wait until it is."""

import asyncio
import sys
import time
from contextlib import redirect_stdout

import click

from fusee.admin.plans.failover import (
    FailoverPlan,
    FailoverRefused,
    lines_of,
    plan_failover,
    view_change_targets,
)
from fusee.admin.status.candidates import candidates_of
from fusee.cli.cluster.handover import (
    cut_off_rows,
    grace_option,
    hand_over,
    lead_timeout_option,
    request_view_change,
    wait_for_new_primary,
)
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option
from fusee.cli.output import JSON, duration, print_json
from fusee.cli.target.group import (
    GroupTarget,
    group_options,
    require_initialised,
    unknown_replica_failure,
)
lazy from fusee.admin.status.group_view import GroupView, PrimaryInfo
lazy from fusee.wire.admin_messages import InterruptedStep


@click.command("failover")
@click.option("--to", metavar="REPLICA", help="The new primary. [default: the best successor]")
@click.option(
    "--unplanned",
    is_flag=True,
    help="Use this if the primary does not answer: the others start a view change now. It still"
    " needs a quorum.",
)
@click.option(
    "--follow",
    "followed_view",
    type=click.IntRange(min=0),
    metavar="VIEW",
    help="Request nothing; wait for the primary of a view after this one.",
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@lead_timeout_option
@grace_option
@output_option
@group_options
def failover(
    target: GroupTarget,
    output: str,
    to: str | None,
    unplanned: bool,
    followed_view: int | None,
    yes: bool,
    timeout_s: float,
    grace_s: float,
) -> None:
    """Make another replica the primary.

    Exits with 0 once a quorum under the new primary holds every batch of the previous one.
    """
    if unplanned + (to is not None) + (followed_view is not None) > 1:
        raise click.UsageError("--to, --unplanned and --follow exclude each other")
    view = require_initialised(target.poll())
    start_s = time.monotonic()
    cut_off: tuple[InterruptedStep, ...] = ()
    try:
        if followed_view is not None:
            leader = asyncio.run(wait_for_new_primary(target, view, followed_view, 0, timeout_s))
        elif unplanned:
            leader = asyncio.run(_replace_silent(target, view, timeout_s))
        else:
            if to is not None and view.named(to) is None:
                raise unknown_replica_failure(view, to)
            move = plan_failover(view, to)
            if not yes:
                _confirm(view, move, grace_s)
            start_s = time.monotonic()
            leader, cut_off = asyncio.run(
                hand_over(target, view, move, grace_s=grace_s, timeout_s=timeout_s)
            )
    except FailoverRefused as error:
        raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None
    _print_outcome(view, leader, cut_off, output, took_s=time.monotonic() - start_s)
    if to is not None and leader.replica != to:
        raise CommandFailed(
            ExitCode.FAILED,
            f"{leader.replica} is the primary, not {to}: another failover came first",
        )


async def _replace_silent(target: GroupTarget, view: GroupView, timeout_s: float) -> PrimaryInfo:
    members = view_change_targets(view)
    await request_view_change(target, view, members)
    # If no member is in status normal, a view change is already in progress. Wait for any view
    # after the last known primary's.
    last_view = view.last_primary.view if view.last_primary is not None else 0
    ended_view = max((member.view or 0 for member in members), default=last_view)
    return await wait_for_new_primary(target, view, ended_view, 0, timeout_s)


def _confirm(view: GroupView, move: FailoverPlan, grace_s: float) -> None:
    """Describe the handover, and ask the operator to confirm it."""
    if not sys.stdin.isatty():
        raise CommandFailed(
            ExitCode.USAGE, "cannot ask for confirmation without a terminal; add --yes"
        )
    click.echo(
        f"Move the primary role of {view.cluster} from {move.primary.name} (view {move.view}) to"
        f" {move.to.name}?",
        err=True,
    )
    for line in lines_of(candidates_of(view)):
        click.echo(f"  {line}", err=True)
    click.echo(
        f"Runs pause until the running step functions have finished (at most {grace_s:g} s), plus"
        " a few milliseconds. No acknowledged data is lost.",
        err=True,
    )
    with redirect_stdout(sys.stderr):  # Older versions of click write a space to stdout.
        typed = click.prompt("Type the cluster's name to confirm", err=True)
    if typed != view.cluster:
        raise CommandFailed(ExitCode.REFUSED, "that is not the cluster's name; nothing was changed")


def _print_outcome(
    view: GroupView,
    leader: PrimaryInfo,
    cut_off: tuple[InterruptedStep, ...],
    output: str,
    *,
    took_s: float,
) -> None:
    was = view.primary.replica if view.primary is not None else None
    if output == JSON:
        print_json(
            {
                "primary": leader.replica,
                "view": leader.view,
                "was": was,
                "took_ms": round(took_s * 1000),
                "cut_off": cut_off_rows(cut_off),
            }
        )
        return
    took = duration(round(took_s * 1e6))
    said = f", was {was}" if was not in (None, leader.replica) else ""
    click.echo(f"done in {took}: primary {leader.replica}, view {leader.view}{said}")
