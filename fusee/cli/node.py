"""`fusee node`: commands for one replica, usually the one on this host."""

import asyncio
import functools
import time
from collections.abc import Callable
from typing import Any, cast

import click

from fusee.admin.plans.failover import FailoverPlan, FailoverRefused, plan_failover
from fusee.admin.status.candidates import LossImpact, loss_of
from fusee.cli.cluster.handover import grace_option, hand_over, lead_timeout_option, set_drained
from fusee.cli.cluster.status_output import document_of, print_replicas
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option
from fusee.cli.output import JSON, TSV, print_json, visible
from fusee.cli.target.group import (
    GroupTarget,
    group_options,
    reply_timeout_option,
    require_initialised,
    unknown_replica_failure,
)
lazy from fusee.admin.status.group_view import GroupView, PrimaryInfo, ReplicaView

_AGAIN_S = 0.05


@click.group("node")
def node() -> None:
    """Show the status of one replica, or prepare it to be stopped."""


_replica_option = click.option(
    "--replica",
    "name",
    metavar="REPLICA",
    help="The replica's name. [default: the replica that owns --dir]",
)


def _one_replica[F: Callable[..., Any]](command: F) -> F:
    """Poll the group, and pass the selected replica to the command."""

    @functools.wraps(command)
    def run(*args: Any, target: GroupTarget, name: str | None, **kwargs: Any) -> Any:
        view = require_initialised(target.poll())
        replica = view.named(name or target.own_name)
        if replica is None and not name and not target.own_name:
            raise click.UsageError(
                "name the replica: --replica, or FUSEE_CLUSTER_ME or --dir without --seed"
            )
        if replica is None:
            raise unknown_replica_failure(view, name or target.own_name)
        return command(*args, target=target, view=view, replica=replica, **kwargs)

    return cast("F", _replica_option(group_options(run)))


@node.command("status")
@reply_timeout_option
@output_option
@_one_replica
def status(target: GroupTarget, view: GroupView, replica: ReplicaView, output: str) -> None:
    """Show the status of one replica.

    Exits with 0 if its status is normal and it is in the primary's view, and with 4 otherwise.
    """
    if output == JSON:
        print_json(document_of(view)["replicas"][replica.slot])
    elif output == TSV:
        print_replicas([replica], is_tsv=True)
    else:
        print_replicas([replica])
        if replica.text:
            click.echo(visible(replica.text))
        if replica.refused:
            counts = (f"{reason} {count:,}" for reason, count in sorted(replica.refused.items()))
            click.echo(f"connections refused: {', '.join(counts)}")
    if not replica.is_active:
        raise click.exceptions.Exit(ExitCode.UNAVAILABLE)


@node.command("drain")
@click.option("--undo", is_flag=True, help="Allow the replica to become primary again.")
@lead_timeout_option
@grace_option
@_one_replica
def drain(
    target: GroupTarget,
    view: GroupView,
    replica: ReplicaView,
    undo: bool,
    timeout_s: float,
    grace_s: float,
) -> None:
    """Prepare a replica to be stopped.

    If it is the primary, it hands over to another replica. It does not become primary again until
    it is restarted or you use --undo. The command is refused if the group would lose its quorum
    without this replica.
    """
    if undo:
        asyncio.run(set_drained(target, view, replica, is_drained=False))
        click.echo(f"{replica.name} may become primary again")
        return
    _plan_loss(view, replica)
    asyncio.run(set_drained(target, view, replica, is_drained=True))
    try:
        # Check again: if two replicas are drained at once, the later command sees the other one
        # here (AD-7).
        loss, move = _plan_loss(target.pinned_to(view).poll(), replica)
    except CommandFailed:
        asyncio.run(set_drained(target, view, replica, is_drained=False))
        raise
    if move is not None:
        leader = asyncio.run(_hand_over_drained(target, view, move, grace_s, timeout_s))
        click.echo(f"{leader.replica} is now the primary, view {leader.view}")
        loss = asyncio.run(_wait_until_spare(target.pinned_to(view), view, replica, timeout_s))
    click.echo(f"{replica.name} may be stopped: {loss.text}")


def _plan_loss(view: GroupView, replica: ReplicaView) -> tuple[LossImpact, FailoverPlan | None]:
    """Return the effect of losing a replica, and the handover that must come first, if any.

    Fails with exit code 5 if the group cannot spare the replica.
    """
    loss = loss_of(view, replica.name)
    if loss is None or not loss.keeps_quorum:
        why = "it is no longer a member" if loss is None else f"without {replica.name} {loss.text}"
        raise CommandFailed(ExitCode.REFUSED, f"refused: {why}. Nothing was changed")
    try:
        return loss, plan_failover(view, None) if loss.leads else None
    except FailoverRefused as error:
        raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None


async def _hand_over_drained(
    target: GroupTarget, view: GroupView, move: FailoverPlan, grace_s: float, timeout_s: float
) -> PrimaryInfo:
    """Make the drained primary hand over. If it refuses, undo the drain."""
    try:
        leader, _ = await hand_over(target, view, move, grace_s=grace_s, timeout_s=timeout_s)
    except CommandFailed as failed:
        if failed.exit_code == ExitCode.REFUSED:
            await set_drained(target, view, move.primary, is_drained=False)
        raise
    return leader


async def _wait_until_spare(
    target: GroupTarget, view: GroupView, replica: ReplicaView, timeout_s: float
) -> LossImpact:
    """Wait until the group can spare the former primary, or fail with exit code 1.

    Its vote may have started the new view, and the other replicas may need a moment to join.
    """
    deadline = time.monotonic() + timeout_s
    while True:
        now = target.evaluate(await target.ask_all())
        loss = None if now is None else loss_of(now, replica.name)
        if loss is not None and loss.keeps_quorum and not loss.leads:
            return loss
        if time.monotonic() >= deadline:
            break
        await asyncio.sleep(_AGAIN_S)
    await set_drained(target, view, replica, is_drained=False)
    if loss is None:
        why = "the group does not report its state"
    else:
        why = "it is the primary again" if loss.leads else f"without it {loss.text}"
    raise CommandFailed(
        ExitCode.FAILED,
        f"do not stop {replica.name}: {why}. It is not drained; see: fusee cluster status",
    )
