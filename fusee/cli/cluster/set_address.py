"""`fusee cluster set-address`: record the new addresses of replicas that have moved."""

import asyncio
from collections.abc import Mapping, Sequence

import click
from msgspec.structs import replace

from fusee.admin.plans.add_learners import CannotJoin, JoinTimeout, epoch_of
from fusee.admin.plans.set_address import (
    check_no_copies,
    replies_of_members,
    table_of,
    table_with,
)
from fusee.admin.status.poll import NoAnswer
from fusee.base.addresses import split_address
from fusee.cli.cluster.grace import StepGrace
from fusee.cli.cluster.handover import grace_option
from fusee.cli.cluster.learners import POLL_S, wait_for_primary
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option, waiting_option
from fusee.cli.output import JSON, print_json
from fusee.cli.seed_options import parse_named_addresses
from fusee.cli.target.group import (
    GroupTarget,
    group_options,
    require_initialised,
    unknown_replica_failure,
)
from fusee.wire.admin_messages import Redirect, RequestRefusal, SetAddresses
lazy from fusee.admin.status.group_view import GroupView
lazy from fusee.admin.status.replies import PollResult, Reply
lazy from fusee.log.superblock import Member


@click.command("set-address")
@click.argument(
    "wanted", metavar="REPLICA=ADDRESS...", nargs=-1, required=True, callback=parse_named_addresses
)
@waiting_option("How long to wait for the replicas to connect and catch up.", 60.0, max_s=3600)
@grace_option
@output_option
@group_options
def set_address(
    target: GroupTarget, output: str, wanted: dict[str, str], timeout_s: float, grace_s: float
) -> None:
    """Record the new addresses of replicas that have moved with their directories.

    First restart each of them with its new address in its configuration. Name all that have moved:
    the command also works if the group has no quorum without them. If it is interrupted, repeat it
    to resume.
    """
    grace = StepGrace(grace_s)
    try:
        before, now = asyncio.run(record_addresses(target, wanted, timeout_s, grace))
    except CannotJoin as error:
        raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None
    assert now.primary is not None
    if table_of(before) == table_of(now):
        click.echo("note: the group had these addresses already; nothing was changed", err=True)
    addresses = {one.name: one.address for one in now.replicas if one.name in wanted}
    if output == JSON:
        print_json(
            {
                "addresses": addresses,
                "epoch": now.epoch,
                "primary": now.primary.replica,
                "cut_off": grace.rows(),
            }
        )
    else:
        places = ", ".join(f"{name} at {address}" for name, address in addresses.items())
        click.echo(
            f"recorded: {now.cluster} has {places} in epoch {now.epoch}; {now.primary.replica} is"
            f" the primary in view {now.primary.view}"
        )


async def record_addresses(
    target: GroupTarget, wanted: Mapping[str, str], timeout_s: float, grace: StepGrace
) -> tuple[GroupView, GroupView]:
    """Record addresses, given by name. Return the group before, and once it has a primary again.

    Raises `CannotJoin` and `CommandFailed`.
    """
    deadline = asyncio.get_running_loop().time() + timeout_s
    # Only the given seeds choose the group: a wrong address may lead to another one (AD-8).
    asked = await target.ask_all(wanted.values())
    view = require_initialised(target.evaluate_or_fail(asked))
    for name in wanted:
        if view.named(name) is None:
            raise unknown_replica_failure(view, name)
    members = table_with(view, asked, wanted)
    target = replace(target, seeds=(*target.seeds, *wanted.values())).pinned_to(view)
    moved = tuple(row for row in members if row not in table_of(view))
    epoch = await _commit(target, asked, moved, deadline, grace) if moved else view.epoch
    return view, await wait_for_primary(target, (), epoch, deadline + grace.extra_s)


async def _commit(
    target: GroupTarget,
    asked: Sequence[PollResult],
    moved: tuple[Member, ...],
    deadline: float,
    grace: StepGrace,
) -> int:
    """Have the group commit the rows `moved`, and return the epoch that has them.

    Each round redirects the members again, because one that has restarted has forgotten that.
    """
    loop = asyncio.get_running_loop()
    missing = "the group has no primary. If other replicas have moved too, name them as well"
    while True:
        left_s = max(deadline - loop.time(), 0.0)
        try:
            epoch = await _try_once(target, asked, moved, left_s, grace)
        except (NoAnswer, JoinTimeout) as error:
            missing, epoch = str(error), None
        if epoch is not None:
            return epoch
        if loop.time() >= deadline:
            raise CommandFailed(
                ExitCode.UNKNOWN,
                f"the addresses are not recorded yet: {missing}\nRepeat the command to resume; see:"
                " fusee cluster status",
            )
        await asyncio.sleep(POLL_S)
        asked = await target.ask_all([row.address for row in moved])


async def _try_once(
    target: GroupTarget,
    asked: Sequence[PollResult],
    moved: tuple[Member, ...],
    left_s: float,
    grace: StepGrace,
) -> int | None:
    """Redirect the members, and ask the primary if there is one. Return the new epoch, or None."""
    view = target.evaluate(asked)
    if view is None:
        return None
    check_no_copies(view, asked)
    new = {row.incarnation: row.address for row in moved}
    members = tuple(
        replace(row, address=new.get(row.incarnation, row.address)) for row in table_of(view)
    )
    replies = replies_of_members(view, asked)
    redirect = Redirect(view.group_id, members, round((left_s + grace.extra_s) * 1000))
    await asyncio.gather(
        *(_redirect(target, one, redirect) for one in replies if _is_at(one, members))
    )
    if view.primary is None:
        return None
    reached = {one.report.incarnation: one.address for one in replies}
    replicas = (replace(one, address=reached.get(one.incarnation, "")) for one in view.replicas)
    question = SetAddresses(view.group_id, view.epoch, moved, round(left_s * 1000))
    return epoch_of(await grace.ask(target, replace(view, replicas=tuple(replicas)), question))


def _is_at(reply: Reply, members: Sequence[Member]) -> bool:
    """Return whether a member has answered at its address in `members`. A copy may be elsewhere."""
    row = next(one for one in members if one.incarnation == reply.report.incarnation)
    return split_address(row.address) == split_address(reply.address)


async def _redirect(target: GroupTarget, member: Reply, redirect: Redirect) -> None:
    """Redirect one member. The next round tries again if it does not answer."""
    try:
        answer = await target.ask(member.address, redirect)
    except NoAnswer:
        return
    if isinstance(answer, RequestRefusal):
        raise CannotJoin(answer.text)
