"""`fusee cluster reconcile`: grow, shrink or replace until the group has the wanted members."""

import asyncio
from collections.abc import Mapping

import click
from msgspec.structs import asdict, replace

from fusee.admin.plans.add_learners import CannotJoin
from fusee.admin.plans.reconcile import Change, Wait, next_step
from fusee.admin.status.poll import NoAnswer
from fusee.cli.cluster.copy_watch import TIMEOUT_HELP, CopyWatch
from fusee.cli.cluster.grace import StepGrace
from fusee.cli.cluster.grow import add_members
from fusee.cli.cluster.handover import grace_option, note
from fusee.cli.cluster.replace import replace_member
from fusee.cli.cluster.shrink import remove_members
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.host_config import config_defaults
from fusee.cli.options import output_option, waiting_option
from fusee.cli.output import JSON, print_json, visible
from fusee.cli.seed_options import addresses_of, parse_named_addresses
from fusee.cli.target.group import GroupTarget, seeded_options, unreachable_failure
from fusee.vr.quorum import GROUP_SIZES
lazy from fusee.admin.status.group_view import GroupView

POLL_S = 0.25


@click.command("reconcile")
@click.argument("wanted", metavar="[REPLICA=ADDRESS]...", nargs=-1, callback=parse_named_addresses)
@waiting_option(
    f"How long to wait in all for the replicas to start and to catch up. {TIMEOUT_HELP}",
    60.0,
    max_s=24 * 3600,
)
@grace_option
@output_option
@seeded_options
def reconcile(
    target: GroupTarget, output: str, wanted: dict[str, str], timeout_s: float, grace_s: float
) -> None:
    """Bring the group's members to a list, by default that of the configuration.

    The command grows the group, shrinks it, and replaces a member that was started on an empty
    directory. It never creates a group, and never accepts a loss of data. It is safe to interrupt
    and to repeat.
    """
    wanted = wanted or _configured_replicas()
    if len(wanted) not in GROUP_SIZES:
        raise click.UsageError(
            f"a group has one, three or five replicas, not {len(wanted)}: give REPLICA=ADDRESS for"
            " each replica that it should have"
        )
    if len(set(wanted.values())) < len(wanted):
        raise click.UsageError("two replicas are given the same address")
    target, grace = replace(target, seeds=target.seeds or (*wanted.values(),)), StepGrace(grace_s)
    watch = CopyWatch.of_command(target, wanted.values())
    try:
        view, changes = asyncio.run(
            watch.during(_reconcile(target, wanted, timeout_s, grace, watch))
        )
    except CannotJoin as error:
        raise CommandFailed(ExitCode.REFUSED, f"refused: {error}") from None
    assert view.primary is not None
    if not changes:
        click.echo("note: the group had these members already; nothing was changed", err=True)
    if output == JSON:
        print_json(
            {
                "changes": [asdict(change) for change in changes],
                "replicas": list(wanted),
                "epoch": view.epoch,
                "primary": view.primary.replica,
                "cut_off": grace.rows(),
            }
        )
    else:
        click.echo(
            f"reconciled: {view.cluster} has the replicas {', '.join(wanted)} in epoch"
            f" {view.epoch}; {view.primary.replica} is the primary in view {view.primary.view}"
        )


def _configured_replicas() -> dict[str, str]:
    cluster = config_defaults().cluster
    if cluster is None:
        return {}
    return dict(zip(cluster.replicas, addresses_of(cluster), strict=True))


async def _reconcile(
    target: GroupTarget,
    wanted: Mapping[str, str],
    timeout_s: float,
    grace: StepGrace,
    watch: CopyWatch,
) -> tuple[GroupView, list[Change]]:
    """Return the group once it has the wanted members, and the changes that this command made."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s
    changes: list[Change] = []
    noted = None
    while True:
        asked = await target.ask_all(wanted.values())
        view, deadline = target.evaluate(asked), watch.extended(deadline)
        if view is None:
            failure = unreachable_failure(asked)
            if failure.exit_code == ExitCode.NOT_AUTHORISED or loop.time() >= deadline:
                raise failure
            step = Wait("no member answers")
        elif (planned := next_step(view, asked, wanted)) is None:
            return view, changes
        elif isinstance(planned, Wait):
            step = planned
        elif (left_s := deadline - loop.time()) <= 0:
            step = Wait(f"no time was left to {planned.action}")
        else:
            target = target.pinned_to(view)
            try:
                await _carry_out(planned, target, view, wanted, left_s, grace, watch)
            except NoAnswer as error:  # A new replica has stopped, before the primary was asked.
                step = Wait(str(error))
            else:
                changes.append(planned)
                continue
        if loop.time() >= deadline:
            raise _timeout_failure(step, has_changed=bool(changes))
        if step != noted:
            note(f"waiting: {visible(step.text)}")
            noted = step
        await asyncio.sleep(POLL_S)


async def _carry_out(
    change: Change,
    target: GroupTarget,
    view: GroupView,
    wanted: Mapping[str, str],
    timeout_s: float,
    grace: StepGrace,
    watch: CopyWatch,
) -> None:
    first, last = change.replicas[0], change.replicas[-1]
    match change.action:
        case "replace":
            note(f"replacing {first}, which has lost its directory")
            await replace_member(
                target,
                view,
                first,
                wanted[first],
                is_sure=False,
                timeout_s=timeout_s,
                grace=grace,
                watch=watch,
            )
        case "grow":
            note(f"adding {first} and {last}")
            await add_members(target, view, (wanted[first], wanted[last]), timeout_s, grace, watch)
        case "shrink":
            note(f"removing {first} and {last}")
            await remove_members(target, view, (first, last), timeout_s, grace)


def _timeout_failure(wait: Wait, *, has_changed: bool) -> CommandFailed:
    if wait.is_table_right:
        code, state = ExitCode.DEGRADED, "the group has the wanted members, but not all take part"
    else:
        code = ExitCode.UNKNOWN if has_changed else ExitCode.UNAVAILABLE
        state = "the group is not reconciled yet"
    return CommandFailed(
        code, f"{state}: {wait.text}\nRepeat the command to resume; see: fusee cluster status"
    )
