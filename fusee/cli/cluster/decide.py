"""`fusee cluster decide`: let an operator drop a batch that no replica can read."""

import asyncio
import time
from contextlib import suppress

import click
import msgspec

from fusee.admin.plans.unreadable_batch import (
    CannotDecide,
    DecisionOutcome,
    UnreadableBatch,
    find_unreadable_batch,
    outcome_of,
    question_of,
)
from fusee.admin.status.group_view import GroupView, ReasonCode
from fusee.admin.status.poll import NoAnswer
from fusee.cli.cluster.handover import operator_name
from fusee.cli.cluster.recover_backup import end_of_backup
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.host_config import config_defaults
from fusee.cli.options import output_option, waiting_option
from fusee.cli.output import JSON, print_json, print_warning
from fusee.cli.target.group import GroupTarget, group_options, require_initialised

POLL_S = 0.05


@click.command("decide")
@click.option(
    "--drop-op",
    type=click.IntRange(min=1),
    metavar="OP",
    help="Drop the batch with this op number and all later batches.",
)
@click.option(
    "--accept-data-loss", is_flag=True, help="Confirm that acknowledged data may be lost."
)
@waiting_option("How long to wait for a primary.", 30.0)
@output_option
@group_options
def decide(
    target: GroupTarget, output: str, drop_op: int | None, accept_data_loss: bool, timeout_s: float
) -> None:
    """Show or drop an unreadable batch that prevents the election of a primary.

    This is needed if no replica can read a batch, and the replicas cannot prove that it was never
    committed. Without options, the command only shows the batch. A batch that any replica can read
    is never dropped.
    """
    if accept_data_loss != (drop_op is not None):
        raise click.UsageError("--drop-op OP and --accept-data-loss must be given together")
    began = time.monotonic()
    asked = asyncio.run(target.ask_all())
    view = require_initialised(target.evaluate_or_fail(asked))
    target = target.pinned_to(view)
    try:
        found = find_unreadable_batch(view, asked)
    except CannotDecide as error:
        raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None
    if found is None:
        raise _nothing_open(view)
    is_in_backup = _warn_of_backup(view, found)
    if drop_op is None:
        _show(found, output)
        return
    if drop_op != found.op:
        raise CommandFailed(
            ExitCode.REFUSED, f"refused: the unreadable batch is op {found.op:,}, not {drop_op:,}"
        )
    now = asyncio.run(_drop(target, view, found, timeout_s))
    outcome = outcome_of(found, now, (time.monotonic() - began) * 1000)
    _print_outcome(found, now, outcome, output)
    if is_in_backup and outcome.is_dropped:
        print_warning(
            f"the backup has op {found.op:,}, so the group cannot continue it. Keep that backup,"
            " give every replica another backup.url, and restart them one at a time"
        )


def _warn_of_backup(view: GroupView, found: UnreadableBatch) -> bool:
    """Return whether the configured backup has the batch. Warn if it has, or if that is unknown."""
    config = config_defaults().backup
    if config is None:
        return False
    end = end_of_backup(config, view.group_id)
    if isinstance(end, str):
        print_warning(
            f"the backup may have op {found.op:,}, but cannot be read: {end}. Once it can, compare:"
            " fusee backup status"
        )
        return False
    if end.op >= found.op:
        print_warning(
            f"the backup has op {found.op:,}, so that batch was committed. The backup ends at"
            f" {end}. To lose less, stop the group and restore it instead: fusee backup restore"
            " NEWDIR"
        )
    return end.op >= found.op


def _nothing_open(view: GroupView) -> CommandFailed:
    for reason in view.reasons:
        if reason.code is ReasonCode.UNDECIDED and reason.remedy:
            text = f"refused: {reason.text}, so it cannot be dropped. {reason.remedy}"
            return CommandFailed(ExitCode.UNAVAILABLE, text)
    if view.primary is not None:
        text = f"refused: there is nothing to decide, because {view.primary.replica} is the primary"
        return CommandFailed(ExitCode.REFUSED, text)
    return CommandFailed(
        ExitCode.UNAVAILABLE,
        "the group has no primary, but no replica reports an unreadable batch as the cause. See:"
        " fusee cluster status",
    )


def _show(found: UnreadableBatch, output: str) -> None:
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
    click.echo(f"no replica can read op {found.op:,}, which may have been acknowledged:")
    for name, says in (*found.said, *((name, "does not answer") for name in found.silent)):
        click.echo(f"  {name}  {says}")
    if found.silent:
        click.echo(f"Bring back {' and '.join(found.silent)} first, if the disk is still there.")
    behind = f" and all up to op {found.last_op:,}" if found.last_op > found.op else ""
    click.echo(
        f"To continue without it{behind}: fusee cluster decide --drop-op {found.op}"
        " --accept-data-loss"
    )


def _print_outcome(
    found: UnreadableBatch, now: GroupView, outcome: DecisionOutcome, output: str
) -> None:
    leader = now.primary
    assert leader is not None
    _warn_of_silent(found, outcome)
    leads = f"{leader.replica} is the primary in view {leader.view}"
    if output == JSON:
        dropped = {"dropped_op": found.op if outcome.is_dropped else None, "back": outcome.back}
        print_json(dropped | {"primary": leader.replica, "view": leader.view})
    elif outcome.is_dropped:
        click.echo(f"decided: the log continues after op {found.op - 1:,}; {leads}")
    else:
        click.echo(
            f"{leads}. {' and '.join(outcome.back)} came back meanwhile, so op {found.op:,} may"
            " have been kept"
        )


def _warn_of_silent(found: UnreadableBatch, outcome: DecisionOutcome) -> None:
    """Warn about absent replicas: one that saw the commit treats the new log as a fork (B-3)."""
    never = "Never" if outcome.is_dropped else "Unless the batch was kept, never"
    for name in outcome.away:
        click.echo(
            f"{never} start {name} on its directory again: it may have seen op {found.op:,}"
            " commit, and would then stop the other replicas. To replace it: fusee cluster replace"
            f" {name} --with ADDRESS",
            err=True,
        )


async def _drop(
    target: GroupTarget, view: GroupView, found: UnreadableBatch, timeout_s: float
) -> GroupView:
    """Send the decision to every replica until the group has a primary.

    The next primary is not known in advance, and a replica may restart meanwhile.
    """
    deadline = time.monotonic() + timeout_s
    question = msgspec.structs.replace(question_of(view, found), by=operator_name())
    while True:
        for replica in view.replicas:
            if replica.is_reachable:
                with suppress(NoAnswer):  # The next poll shows the outcome.
                    await target.ask(replica.address, question)
        await asyncio.sleep(POLL_S)
        now = target.evaluate(await target.ask_all())
        if now is not None and now.primary is not None:
            return now
        if time.monotonic() >= deadline:
            raise CommandFailed(
                ExitCode.UNKNOWN,
                f"the group has no primary after {timeout_s:g} s, but may still elect one. Repeat"
                " the command to resume; see: fusee cluster status",
            )
