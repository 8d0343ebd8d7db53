"""`fusee node`: one replica of a group, mostly the one on this machine."""

from __future__ import annotations

import asyncio
import functools
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar, cast

import click

from fusee.admin.plans.failover import FailoverRefused, plan_move
from fusee.admin.status.candidates import loss_of
from fusee.admin.status.poll import ask_group
from fusee.cli.cluster.handover import grace_option, hand_over, lead_timeout_option, set_drained
from fusee.cli.cluster.status_output import document_of, print_replicas
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.group_target import GroupTarget, founded, group_options, no_replica
from fusee.cli.options import output_option
from fusee.cli.output import JSON, TSV, print_json, visible

if TYPE_CHECKING:
    from fusee.admin.plans.failover import FailoverPlan
    from fusee.admin.status.candidates import Loss
    from fusee.admin.status.group_view import GroupView, PrimaryInfo, ReplicaView

F = TypeVar("F", bound=Callable[..., Any])

_AGAIN_S = 0.05


@click.group("node")
def node() -> None:
    """One replica of a group: how it stands, and making it ready to be stopped."""


_replica_option = click.option(
    "--replica",
    "name",
    metavar="REPLICA",
    help="Which one. [default: the one that --dir belongs to]",
)


def _one_replica(command: F) -> F:
    """Look at the group, and give a command the replica that is meant."""

    @functools.wraps(command)
    def run(*args: Any, target: GroupTarget, name: str | None, **kwargs: Any) -> Any:
        view = founded(target.look())
        replica = view.named(name or target.own_name)
        if replica is None and not name and not target.own_name:
            raise click.UsageError(
                "name the replica: --replica, or FUSEE_CLUSTER_ME or --dir without --seed"
            )
        if replica is None:
            raise no_replica(view, name or target.own_name)
        return command(*args, target=target, view=view, replica=replica, **kwargs)

    return cast("F", _replica_option(group_options(run)))


@node.command("status")
@output_option
@_one_replica
def status(target: GroupTarget, view: GroupView, replica: ReplicaView, output: str) -> None:
    """Show one replica: 0 if it is normal and in the primary's view, else 4."""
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
    if not replica.does_its_part:
        raise click.exceptions.Exit(ExitCode.UNAVAILABLE)


@node.command("drain")
@click.option("--undo", is_flag=True, help="Let it lead again.")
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
    """Make a replica ready to be stopped: if it leads it hands over, and it takes no lead again.

    Refused if the group would stop without it. What is drained may lead again once it was closed
    and opened, or with --undo.
    """
    if undo:
        asyncio.run(set_drained(target, view, replica, is_drained=False))
        click.echo(f"{replica.name} may lead again")
        return
    _plan_loss(view, replica)
    asyncio.run(set_drained(target, view, replica, is_drained=True))
    try:
        # AD-7: of two that are drained at once the later one finds the other here.
        loss, move = _plan_loss(target.of(view).look(), replica)
    except CommandFailed:
        asyncio.run(set_drained(target, view, replica, is_drained=False))
        raise
    if move is not None:
        leader = asyncio.run(_give_way(target, view, move, grace_s, timeout_s))
        click.echo(f"{leader.replica} leads now, view {leader.view}")
        loss = asyncio.run(_until_bearable(target.of(view), view, replica, timeout_s))
    click.echo(f"{replica.name} may be stopped: {loss.text}")


def _plan_loss(view: GroupView, replica: ReplicaView) -> tuple[Loss, FailoverPlan | None]:
    """Return what the loss of a replica means now, and the handover before it. Fails with 5."""
    loss = loss_of(view, replica.name)
    if loss is None or not loss.is_bearable:
        why = "it is no member any more" if loss is None else f"without {replica.name} {loss.text}"
        raise CommandFailed(ExitCode.REFUSED, f"refused: {why}. Nothing was changed")
    try:
        return loss, plan_move(view, None) if loss.leads else None
    except FailoverRefused as error:
        raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None


async def _give_way(
    target: GroupTarget, view: GroupView, move: FailoverPlan, grace_s: float, timeout_s: float
) -> PrimaryInfo:
    """Have the replica that is drained hand over. What is refused has changed nothing."""
    try:
        leader, _ = await hand_over(target, view, move, grace_s=grace_s, timeout_s=timeout_s)
    except CommandFailed as failed:
        if failed.exit_code == ExitCode.REFUSED:
            await set_drained(target, view, move.primary, is_drained=False)
        raise
    return leader


async def _until_bearable(
    target: GroupTarget, view: GroupView, replica: ReplicaView, timeout_s: float
) -> Loss:
    """Return what the loss of who has handed over means. Fails with 1.

    The new view may have begun with its help, and the others may need a moment to follow.
    """
    deadline = time.monotonic() + timeout_s
    while True:
        now = target.judged(await ask_group(target.seeds, target.tls))
        loss = None if now is None else loss_of(now, replica.name)
        if loss is not None and loss.is_bearable and not loss.leads:
            return loss
        if time.monotonic() >= deadline:
            break
        await asyncio.sleep(_AGAIN_S)
    await set_drained(target, view, replica, is_drained=False)
    if loss is None:
        why = "the group does not answer for it"
    else:
        why = "it leads again" if loss.leads else f"without it {loss.text}"
    raise CommandFailed(
        ExitCode.FAILED,
        f"do not stop {replica.name}: {why}. It is not drained; see: fusee cluster status",
    )
