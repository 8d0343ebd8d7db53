"""`fusee cluster upgrade`: show the format levels of a group, and commit a higher one (K-4)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import click

from fusee.admin.plans.upgrade import target_level, upgrade_obstacles
from fusee.admin.status.poll import MEMBER_S, NoAnswer, ask, poll_group
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.group_target import GroupTarget, group_options, require_initialised
from fusee.cli.options import output_option, waiting_option
from fusee.cli.output import JSON, TSV, print_json, print_table, print_tsv
from fusee.wire.admin_messages import RaiseLevel, RequestRefusal, RequestRefusalReason

if TYPE_CHECKING:
    from fusee.admin.status.group_view import GroupView

POLL_S = 0.05
_RETRIED = (
    RequestRefusalReason.NOT_LEADING,
    RequestRefusalReason.OTHER_EPOCH,
    RequestRefusalReason.NOT_NEAR,
)
"""Refusals after which the next poll shows whether the level was committed."""


@click.command("upgrade")
@click.option(
    "--finalize",
    is_flag=True,
    help="Commit the newest level. After that no replica can go back to an older release.",
)
@waiting_option("How long --finalize waits for the group.", 30.0)
@output_option
@group_options
def upgrade(target: GroupTarget, output: str, finalize: bool, timeout_s: float) -> None:
    """Show the group's format level and the level that each replica reads.

    Upgrade the replicas one at a time. The group keeps using its old format, so each replica can be
    rolled back. When all of them run the new release, --finalize lets the group use the new format.
    It is refused while a replica runs an older release or does not answer.
    """
    view = require_initialised(target.poll())
    if finalize:
        view = asyncio.run(_finalize(target.pinned_to(view), view, timeout_s))
    _print_levels(view, output)


async def _finalize(target: GroupTarget, view: GroupView, timeout_s: float) -> GroupView:
    """Have the group commit the newest level; return it once it has a primary at that level."""
    level = target_level(view)
    # An absent member matters unless the level is known to be the newest one already.
    if view.format_level >= max(level, NEWEST_LEVEL):
        return view
    if obstacles := upgrade_obstacles(view, level):
        raise _refusal(view, "; ".join(obstacles))
    if view.format_level >= level:
        raise _refusal(view, f"no replica reads format level {NEWEST_LEVEL}: upgrade Fusee on each")
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s
    was_asked = False
    now: GroupView | None = view
    while True:
        if now is not None and now.primary is not None:
            if now.format_level >= level:
                return now
            refused = await _ask_primary(target, now, level, deadline - loop.time())
            if refused is not None and not was_asked:
                raise _refusal(now, refused.text)
            was_asked = True
        if loop.time() >= deadline:
            raise _timed_out(level, was_asked=was_asked)
        await asyncio.sleep(POLL_S)
        now = target.evaluate(await poll_group(target.seeds, target.tls))


async def _ask_primary(
    target: GroupTarget, view: GroupView, level: int, left_s: float
) -> RequestRefusal | None:
    """Ask the primary to commit a level. Return its refusal if it certainly did nothing."""
    assert view.primary is not None
    left_s = max(left_s, 0.0)
    question = RaiseLevel(view.group_id, view.epoch, level, round(left_s * 1000))
    address = view.replicas[view.primary.slot].address
    try:
        answer = await ask(address, question, target.tls, left_s + MEMBER_S)
    except NoAnswer:
        return None  # The next primary knows whether the level was committed.
    return answer if isinstance(answer, RequestRefusal) and answer.reason not in _RETRIED else None


def _refusal(view: GroupView, why: str) -> CommandFailed:
    return CommandFailed(
        ExitCode.REFUSED, f"refused: {why}. The group stays at format level {view.format_level}"
    )


def _timed_out(level: int, *, was_asked: bool) -> CommandFailed:
    if not was_asked:
        return CommandFailed(
            ExitCode.UNAVAILABLE,
            "the group has no primary, and nothing was changed. See: fusee cluster status",
        )
    return CommandFailed(
        ExitCode.UNKNOWN,
        f"the group has not confirmed format level {level} in time, but may still commit it. Do not"
        " roll a replica back. Run this command again; see: fusee cluster status",
    )


def _print_levels(view: GroupView, output: str) -> None:
    level = target_level(view)
    obstacles = upgrade_obstacles(view, level)
    if output == JSON:
        replicas = [
            {"name": one.name, "version": one.version, "readable_level": one.readable_level}
            for one in view.replicas
        ]
        can_finalize = level > view.format_level and not obstacles
        print_json(
            {"format_level": view.format_level, "can_finalize": can_finalize, "replicas": replicas}
        )
        return
    columns = ("REPLICA", "VERSION", "READS_LEVEL", "GROUP_LEVEL")
    rows = [
        (one.name, one.version or "?", str(one.readable_level or "?"), str(view.format_level))
        for one in view.replicas
    ]
    if output == TSV:
        print_tsv(columns, rows)
        return
    click.echo(f"{view.cluster} is at format level {view.format_level}\n")
    print_table(columns[:-1], [row[:-1] for row in rows], numbers=("READS_LEVEL",))
    click.echo()
    if obstacles:
        click.echo("\n".join(obstacles))
    elif level > view.format_level:
        click.echo(
            f"Every replica reads level {level}. Commit it: fusee cluster upgrade --finalize"
        )
    else:
        click.echo("The group uses the newest level that its replicas read.")
