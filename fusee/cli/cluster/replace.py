"""`fusee cluster replace`: give the slot of a lost replica to a replica with a new disk."""

import asyncio

import click

from fusee.admin.plans.add_learners import CannotJoin, make_learner
from fusee.admin.plans.replace import check_again, check_old, election_warning, successor_of
from fusee.admin.status.poll import NoAnswer
from fusee.base.addresses import join_address, split_address
from fusee.cli.cluster.copy_watch import CopyWatch
from fusee.cli.cluster.grace import StepGrace
from fusee.cli.cluster.handover import grace_option
from fusee.cli.cluster.learners import (
    DISK_S,
    extended,
    join_timeout_option,
    status_at,
    wait_for_primary,
    wait_until_members,
)
from fusee.cli.cluster.startup import wait_until_listening
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option
from fusee.cli.output import JSON, print_json
from fusee.cli.target.group import (
    GroupTarget,
    failure_of_call,
    group_options,
    require_initialised,
    unknown_replica_failure,
)
from fusee.wire.admin_messages import Replace
lazy from fusee.admin.status.group_view import GroupView
lazy from fusee.log.superblock import Member


@click.command("replace")
@click.argument("replica", metavar="REPLICA")
@click.option(
    "--with",
    "address",
    required=True,
    metavar="ADDRESS",
    help="The address of the new replica, started on an empty directory.",
)
@click.option("--yes", is_flag=True, help="Replace the old replica even if it still answers.")
@join_timeout_option
@grace_option
@output_option
@group_options
def replace(
    target: GroupTarget,
    output: str,
    replica: str,
    address: str,
    yes: bool,
    timeout_s: float,
    grace_s: float,
) -> None:
    """Replace a replica whose directory is lost with a blank replica.

    Exits with 0 once the new membership has a primary. From then on the old replica is not needed.
    If the command is interrupted, repeat it to resume.
    """
    try:
        address = join_address(*split_address(address))
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--with") from None
    asyncio.run(wait_until_listening([address], target, timeout_s))
    view = require_initialised(target.poll())
    target, grace = target.pinned_to(view), StepGrace(grace_s)
    if (old := view.named(replica)) is not None and (warning := election_warning(view, old)):
        click.echo(f"warning: {warning}", err=True)
    watch = CopyWatch.of_command(target, [address])
    try:
        member, epoch = asyncio.run(
            watch.during(
                replace_member(target, view, replica, address, yes, timeout_s, grace, watch)
            )
        )
    except CannotJoin as error:
        raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None
    except NoAnswer as error:
        raise failure_of_call(error) from None
    if any(one.incarnation == member.incarnation for one in view.replicas):
        click.echo(f"note: {member.name} was a member already; nothing was changed", err=True)
    if output == JSON:
        print_json(
            {
                "replica": member.name,
                "address": member.address,
                "epoch": epoch,
                "cut_off": grace.rows(),
            }
        )
    else:
        click.echo(f"replaced: {member.name} at {member.address} is a member since epoch {epoch}")


async def replace_member(
    target: GroupTarget,
    view: GroupView,
    name: str,
    address: str,
    is_sure: bool,
    timeout_s: float,
    grace: StepGrace,
    watch: CopyWatch | None = None,
) -> tuple[Member, int]:
    """Replace a member. Return the new member and the epoch in which it joined.

    Raises `CannotJoin`, `NoAnswer` and `CommandFailed`.
    """
    deadline = asyncio.get_running_loop().time() + timeout_s
    member, epoch = await _commit_replacement(
        target, view, name, address, is_sure, deadline, grace, watch
    )
    deadline = extended(deadline, watch)
    # Until the new epoch has a primary, the old replica may hold batches that the others lack. The
    # operator will shut it down as soon as this command succeeds, so wait (M-6).
    await wait_for_primary(target, (address,), epoch, deadline + grace.extra_s)
    return member, epoch


async def _commit_replacement(
    target: GroupTarget,
    view: GroupView,
    name: str,
    address: str,
    is_sure: bool,
    deadline: float,
    grace: StepGrace,
    watch: CopyWatch | None,
) -> tuple[Member, int]:
    new = await status_at(target, address)
    there = successor_of(view, name, new)
    if there is not None:
        return there, new.epoch  # An earlier command already replaced it.
    old = view.named(name)
    if old is None:
        raise unknown_replica_failure(view, name)
    check_old(view, old, new, is_sure=is_sure)
    member = await make_learner(
        view, old.slot, new, lambda asked: target.ask(address, asked, DISK_S)
    )

    def question(now: GroupView, within_ms: int) -> Replace:
        check_again(now, old, new, member, is_sure=is_sure)
        return Replace(now.group_id, now.epoch, member, within_ms)

    return member, await wait_until_members(
        target, f"{name} is not added", question, deadline, grace, watch
    )
