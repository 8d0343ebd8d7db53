"""`fusee cluster decide`: people settle what no replica can."""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from typing import TYPE_CHECKING

import click
import msgspec

from fusee.admin.plans.unreadable_batch import CannotDecide, find_open, outcome_of, question_of
from fusee.admin.status.poll import NoAnswer, ask, ask_group
from fusee.cli.cluster.handover import asker
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.group_target import GroupTarget, founded, group_options
from fusee.cli.options import output_option, waiting_option
from fusee.cli.output import JSON, print_json

if TYPE_CHECKING:
    from fusee.admin.plans.unreadable_batch import DecisionOutcome, OpenBatch
    from fusee.admin.status.group_view import GroupView

AGAIN_S = 0.05


@click.command("decide")
@click.option(
    "--drop-op",
    type=click.IntRange(min=1),
    metavar="OP",
    help="End the log before this batch, with what follows it.",
)
@click.option("--accept-data-loss", is_flag=True, help="It may have been acknowledged.")
@waiting_option("How long to wait until somebody leads.", 30.0)
@output_option
@group_options
def decide(
    target: GroupTarget, output: str, drop_op: int | None, accept_data_loss: bool, timeout_s: float
) -> None:
    """Say what becomes of a batch that no replica can read, nor prove never to have had.

    Without options it is only shown. A batch that any replica can read is never dropped.
    """
    if accept_data_loss != (drop_op is not None):
        raise click.UsageError("--drop-op OP and --accept-data-loss belong together")
    began = time.monotonic()
    asked = asyncio.run(ask_group(target.seeds, target.tls))
    view = founded(target.seen(asked))
    target = target.of(view)
    try:
        found = find_open(view, asked)
    except CannotDecide as error:
        raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None
    if found is None:
        raise _nothing_open(view)
    if drop_op is None:
        _show(found, output)
        return
    if drop_op != found.op:
        raise CommandFailed(
            ExitCode.REFUSED, f"refused: it is op {found.op:,} that is open, and not {drop_op:,}"
        )
    now = asyncio.run(_drop(target, view, found, timeout_s))
    _tell(found, now, outcome_of(found, now, (time.monotonic() - began) * 1000), output)


def _nothing_open(view: GroupView) -> CommandFailed:
    if view.primary is not None:
        text = f"refused: nothing is to be decided, {view.primary.replica} leads"
        return CommandFailed(ExitCode.REFUSED, text)
    return CommandFailed(
        ExitCode.UNAVAILABLE,
        "nobody leads, and no replica says that it is for a batch that cannot be read. See: fusee"
        " cluster status",
    )


def _show(found: OpenBatch, output: str) -> None:
    if output == JSON:
        print_json(
            {
                "op": found.op,
                "last_op": found.last_op,
                "said": dict(found.said),
                "silent": found.silent,
            }
        )
        return
    click.echo(f"op {found.op:,} can be read by none of them, and may have been acknowledged:")
    for name, says in (*found.said, *((name, "does not answer") for name in found.silent)):
        click.echo(f"  {name}  {says}")
    if found.silent:
        click.echo(f"Bring back {' and '.join(found.silent)} first, if the disk is still there.")
    behind = f" and all up to op {found.last_op:,}" if found.last_op > found.op else ""
    click.echo(
        f"To go on without it{behind}: fusee cluster decide --drop-op {found.op} --accept-data-loss"
    )


def _tell(found: OpenBatch, now: GroupView, outcome: DecisionOutcome, output: str) -> None:
    leader = now.primary
    assert leader is not None
    _warn_of_silent(found, outcome)
    leads = f"{leader.replica} leads view {leader.view}"
    if output == JSON:
        dropped = {"dropped_op": found.op if outcome.is_dropped else None, "back": outcome.back}
        print_json(dropped | {"primary": leader.replica, "view": leader.view})
    elif outcome.is_dropped:
        click.echo(f"decided: the log goes on behind op {found.op - 1:,}; {leads}")
    else:
        click.echo(
            f"{leads}. {' and '.join(outcome.back)} came back meanwhile, so op {found.op:,} may"
            " have been kept"
        )


def _warn_of_silent(found: OpenBatch, outcome: DecisionOutcome) -> None:
    """Whoever knows the batch to be committed takes the new log for a fork (B-3)."""
    never = "Never" if outcome.is_dropped else "Unless the batch was kept, never"
    for name in outcome.away:
        click.echo(
            f"{never} start {name} on its directory again: it may know op {found.op:,} to be"
            " committed, and stop the others. To give its place to another one: fusee cluster"
            f" replace {name} --with ADDRESS",
            err=True,
        )


async def _drop(
    target: GroupTarget, view: GroupView, found: OpenBatch, timeout_s: float
) -> GroupView:
    """Tell everybody until somebody leads: who leads next is not known, and some may restart."""
    deadline = time.monotonic() + timeout_s
    question = msgspec.structs.replace(question_of(view, found), by=asker())
    while True:
        for replica in view.replicas:
            if replica.is_reachable:
                with suppress(NoAnswer):  # The next look says how it stands.
                    await ask(replica.address, question, target.tls)
        await asyncio.sleep(AGAIN_S)
        look = target.judged(await ask_group(target.seeds, target.tls))
        if look is not None and look.primary is not None:
            return look
        if time.monotonic() >= deadline:
            raise CommandFailed(
                ExitCode.UNKNOWN,
                f"nobody leads yet after {timeout_s:g} s, and somebody still may. The same command"
                " goes on with it; see: fusee cluster status",
            )
