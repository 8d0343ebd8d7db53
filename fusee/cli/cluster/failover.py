"""`fusee cluster failover`: another replica leads, and the command has seen it."""

from __future__ import annotations

import asyncio
import sys
import time
from contextlib import redirect_stdout
from typing import TYPE_CHECKING

import click

from fusee.admin.plans.failover import FailoverRefused, lines_of, plan_move, who_suspects
from fusee.admin.status.candidates import candidates_of
from fusee.cli.cluster.handover import (
    grace_option,
    hand_over,
    lead_timeout_option,
    suspect,
    until_ended,
)
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.group_target import GroupTarget, founded, group_options, no_replica
from fusee.cli.options import output_option
from fusee.cli.output import JSON, duration, print_json

if TYPE_CHECKING:
    from fusee.admin.plans.failover import FailoverPlan
    from fusee.admin.status.group_view import GroupView, PrimaryInfo
    from fusee.wire.admin_messages import InterruptedStep


@click.command("failover")
@click.option("--to", metavar="REPLICA", help="Who is to lead. [default: the least behind]")
@click.option(
    "--unplanned",
    is_flag=True,
    help="The primary does not answer: have the others suspect it now. It takes a quorum, as ever.",
)
@click.option(
    "--follow",
    "followed_view",
    type=click.IntRange(min=0),
    metavar="VIEW",
    help="Ask for nothing; say who leads after this view.",
)
@click.option("--yes", is_flag=True, help="Do not ask for the cluster's name.")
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
    """Let another replica lead.

    Done (0) is said when the new primary has a quorum for everything that was ordered before.
    """
    if unplanned + (to is not None) + (followed_view is not None) > 1:
        raise click.UsageError("--to, --unplanned and --follow exclude each other")
    view = founded(target.look())
    start_s = time.monotonic()
    cut_off: tuple[InterruptedStep, ...] = ()
    try:
        if followed_view is not None:
            leader = asyncio.run(until_ended(target, view, followed_view, 0, timeout_s))
        elif unplanned:
            leader = asyncio.run(_replace_silent(target, view, timeout_s))
        else:
            if to is not None and view.named(to) is None:
                raise no_replica(view, to)
            move = plan_move(view, to)
            if not yes:
                _confirm(view, move, grace_s)
            start_s = time.monotonic()
            leader, cut_off = asyncio.run(
                hand_over(target, view, move, grace_s=grace_s, timeout_s=timeout_s)
            )
    except FailoverRefused as error:
        raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None
    _tell(view, leader, cut_off, output, took_s=time.monotonic() - start_s)
    if to is not None and leader.replica != to:
        raise CommandFailed(
            ExitCode.FAILED, f"{leader.replica} leads, and not {to}: another failover came first"
        )


async def _replace_silent(target: GroupTarget, view: GroupView, timeout_s: float) -> PrimaryInfo:
    members = who_suspects(view)
    await suspect(target, view, members)
    # Where none is normal the view change is under way, and ends with a view that is not begun.
    last_view = view.last_primary.view if view.last_primary is not None else 0
    ended_view = max((member.view or 0 for member in members), default=last_view)
    return await until_ended(target, view, ended_view, 0, timeout_s)


def _confirm(view: GroupView, move: FailoverPlan, grace_s: float) -> None:
    """Have the operator read what will happen."""
    if not sys.stdin.isatty():
        raise CommandFailed(ExitCode.USAGE, "nobody is there to confirm it; give --yes")
    click.echo(
        f"Hand the lead of {view.cluster} from {move.primary.name} (view {move.view}) to"
        f" {move.to.name}?",
        err=True,
    )
    for line in lines_of(candidates_of(view)):
        click.echo(f"  {line}", err=True)
    click.echo(
        f"Runs pause until the step functions that run have ended, {grace_s:g} s at most, and some"
        " milliseconds more; nothing acknowledged is lost.",
        err=True,
    )
    with redirect_stdout(sys.stderr):  # Older versions of click write a space to stdout.
        typed = click.prompt("Type the cluster's name to go on", err=True)
    if typed != view.cluster:
        raise CommandFailed(ExitCode.REFUSED, "that is not its name; nothing was changed")


def _tell(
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
                "cut_off": [{"run": one.run, "step": one.step} for one in cut_off],
            }
        )
        return
    took = duration(round(took_s * 1e6))
    said = f", was {was}" if was not in (None, leader.replica) else ""
    click.echo(f"done in {took}: primary {leader.replica}, view {leader.view}{said}")
