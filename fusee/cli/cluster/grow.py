"""`fusee cluster grow`: add two replicas to a running group of one or three."""

import asyncio
from functools import partial

import click

from fusee.admin.plans.add_learners import CannotJoin, make_learner
from fusee.admin.plans.grow import members_since, slots_of
from fusee.admin.status.poll import NoAnswer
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
from fusee.cli.seed_options import parse_addresses
from fusee.cli.target.group import (
    GroupTarget,
    failure_of_call,
    group_options,
    require_initialised,
)
from fusee.wire.admin_messages import Grow
lazy from fusee.admin.status.group_view import GroupView
lazy from fusee.log.superblock import Member


@click.command("grow")
@click.option(
    "--with",
    "addresses",
    required=True,
    multiple=True,
    metavar="ADDRESS",
    callback=parse_addresses,
    help="The address of a new replica, started on an empty directory. Give two: repeat the"
    " option, or separate them with a comma.",
)
@join_timeout_option
@grace_option
@output_option
@group_options
def grow(
    target: GroupTarget, output: str, addresses: tuple[str, ...], timeout_s: float, grace_s: float
) -> None:
    """Add two blank replicas to the group, which grows from one to three or from three to five.

    The group keeps serving requests. Exits with 0 once the new members hold the log and the
    enlarged group has a primary. If the command is interrupted, repeat it to resume.
    """
    asyncio.run(wait_until_listening(addresses, target, timeout_s))
    view = require_initialised(target.poll())
    target, grace = target.pinned_to(view), StepGrace(grace_s)
    watch = CopyWatch.of_command(target, addresses)
    try:
        members, now = asyncio.run(
            watch.during(add_members(target, view, addresses, timeout_s, grace, watch))
        )
    except CannotJoin as error:
        raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None
    except NoAnswer as error:
        raise failure_of_call(error) from None
    assert now.primary is not None
    if output == JSON:
        rows = [{"index": one.slot, "name": one.name, "address": one.address} for one in members]
        primary = now.primary.replica
        print_json({"new": rows, "epoch": now.epoch, "primary": primary, "cut_off": grace.rows()})
    else:
        click.echo(
            f"grown: {now.cluster} has {len(now.replicas)} replicas since epoch {now.epoch};"
            f" {now.primary.replica} is the primary in view {now.primary.view}"
        )


async def add_members(
    target: GroupTarget,
    view: GroupView,
    addresses: tuple[str, ...],
    timeout_s: float,
    grace: StepGrace,
    watch: CopyWatch | None = None,
) -> tuple[tuple[Member, ...], GroupView]:
    """Add two members. Return them, and the group once it has a primary with them.

    Raises `CannotJoin`, `NoAnswer` and `CommandFailed`.
    """
    deadline = asyncio.get_running_loop().time() + timeout_s
    new = [await status_at(target, address) for address in addresses]
    members = members_since(view, new)
    epoch = view.epoch
    if not members:
        rows = [
            await make_learner(view, slot, said, partial(target.ask, at, work_s=DISK_S))
            for slot, said, at in zip(slots_of(view, new), new, addresses, strict=True)
        ]
        members = tuple(sorted(rows, key=lambda row: row.slot))

        def question(now: GroupView, within_ms: int) -> Grow:
            return Grow(now.group_id, now.epoch, members, within_ms)

        names = " and ".join(one.name for one in members)
        epoch = await wait_until_members(
            target, f"{names} are not added", question, deadline, grace, watch
        )
    deadline = extended(deadline, watch)
    return members, await wait_for_primary(target, addresses, epoch, deadline + grace.extra_s)
