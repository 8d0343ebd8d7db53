"""`fusee cluster shrink`: remove two replicas from a running group of five."""

import asyncio

import click

from fusee.admin.plans.add_learners import CannotJoin
from fusee.admin.plans.shrink import check_size, check_staying, has_shrunk
from fusee.cli.cluster.grace import StepGrace
from fusee.cli.cluster.handover import grace_option
from fusee.cli.cluster.learners import wait_for_primary, wait_until_members
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option, waiting_option
from fusee.cli.output import JSON, print_json
from fusee.cli.target.group import (
    GroupTarget,
    group_options,
    require_initialised,
    unknown_replica_failure,
)
from fusee.wire.admin_messages import Shrink
lazy from fusee.admin.status.group_view import GroupView


def _parse_names(
    context: click.Context, parameter: click.Parameter, values: tuple[str, ...]
) -> tuple[str, str]:
    """Parse two names that are given separately, or with a comma or a space between them."""
    match list(dict.fromkeys(" ".join(values).replace(",", " ").split())):
        case [first, second]:
            return first, second
        case _:
            text = "name two different replicas, such as d,e: a group of five shrinks to three"
            raise click.BadParameter(text, context, parameter)


@click.command("shrink")
@click.option(
    "--remove",
    "names",
    required=True,
    multiple=True,
    metavar="REPLICA",
    callback=_parse_names,
    help="The name of a replica that leaves. Give two: repeat the option, or separate them with a"
    " comma.",
)
@waiting_option("How long to wait for the replicas that stay.", 60.0, max_s=24 * 3600)
@grace_option
@output_option
@group_options
def shrink(
    target: GroupTarget, output: str, names: tuple[str, str], timeout_s: float, grace_s: float
) -> None:
    """Remove two replicas from a group of five, which continues with three.

    The group keeps serving requests. The two may include the primary, and may be down. Exits with 0
    once the smaller group has a primary; from then on they are not needed. If the command is
    interrupted, repeat it to resume.
    """
    view = require_initialised(target.poll())
    grace = StepGrace(grace_s)
    try:
        now = asyncio.run(remove_members(target.pinned_to(view), view, names, timeout_s, grace))
    except CannotJoin as error:
        raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None
    assert now.primary is not None
    removed, staying = " and ".join(names), [one.name for one in now.replicas]
    if has_shrunk(view, names):
        click.echo(f"note: {removed} were not members; nothing was changed", err=True)
    if output == JSON:
        print_json(
            {
                "removed": list(names),
                "replicas": staying,
                "epoch": now.epoch,
                "primary": now.primary.replica,
                "cut_off": grace.rows(),
            }
        )
    else:
        click.echo(
            f"shrunk: {now.cluster} has the replicas {', '.join(sorted(staying))} in epoch"
            f" {now.epoch}; {now.primary.replica} is the primary in view {now.primary.view}\n"
            f"Stop {removed} for good, and remove them from the configuration."
        )


async def remove_members(
    target: GroupTarget, view: GroupView, names: tuple[str, str], timeout_s: float, grace: StepGrace
) -> GroupView:
    """Remove two members, and return the group once it has a primary without them.

    Raises `CannotJoin` and `CommandFailed`.
    """
    deadline = asyncio.get_running_loop().time() + timeout_s
    epoch = view.epoch
    if not has_shrunk(view, names):
        check_size(view)
        removed = _incarnation_of(view, names[0]), _incarnation_of(view, names[1])
        check_staying(view, names)

        def question(now: GroupView, within_ms: int) -> Shrink:
            return Shrink(now.group_id, now.epoch, removed, within_ms)

        undone = f"{' and '.join(names)} are not removed"
        epoch = await wait_until_members(target, undone, question, deadline, grace)
    # Until the new epoch has a primary, the removed replicas may hold batches that the others lack.
    # The operator will shut them down as soon as this command succeeds, so wait (M-6).
    return await wait_for_primary(target, (), epoch, deadline + grace.extra_s)


def _incarnation_of(view: GroupView, name: str) -> bytes:
    member = view.named(name)
    if member is None:
        raise unknown_replica_failure(view, name)
    return member.incarnation
