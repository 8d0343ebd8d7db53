"""The read-only commands `fusee cluster status`, `members`, `history` and `check`."""

import asyncio
import functools
import sys
import time
from collections.abc import Callable, Sequence
from typing import Any

import click

from fusee.admin.status.candidates import loss_of
from fusee.admin.status.engine_status import with_engine_status
from fusee.admin.status.poll import NoAnswer
from fusee.admin.status.replies import PollResult, Reply
from fusee.admin.status.view_history import changes_of
from fusee.cli.cluster.server_status import ask_standalone, or_standalone
from fusee.cli.cluster.status_output import (
    CLEAR,
    EXITS,
    document_of,
    print_group,
    print_problems,
    print_replicas,
    time_of,
    unreachable_document,
)
from fusee.cli.exit_codes import ExitCode
from fusee.cli.options import Seconds, output_option
from fusee.cli.output import JSON, TSV, duration, print_json, print_table, print_tsv, timestamp
from fusee.cli.target.group import (
    GroupTarget,
    StandaloneDirectory,
    group_options,
    reply_timeout_option,
    require_initialised,
    unknown_replica_failure,
    unreachable_failure,
)
from fusee.wire.admin_messages import GetViewHistory, ViewBegun, ViewHistoryReply
lazy from fusee.admin.status.group_view import GroupView, ReplicaView


@click.command("status")
@click.option(
    "--watch",
    "every_s",
    type=Seconds(0.1),
    metavar="SECONDS",
    help="Refresh at this interval until Ctrl-C. JSON output is then one line per refresh.",
)
@click.option(
    "--wide",
    "is_wide",
    is_flag=True,
    help="Also show the lag in ops and bytes, the timeouts, and each lease of a worker.",
)
@click.option(
    "--require-all",
    "needs_all",
    is_flag=True,
    help="With --watch: stop as soon as the group is not healthy, with the matching exit code.",
)
@reply_timeout_option
@output_option
@or_standalone
@group_options
def status(
    target: GroupTarget, output: str, every_s: float | None, is_wide: bool, needs_all: bool
) -> None:
    """Show the primary, each replica's lag, the number of open and held runs, and what to do.

    One live replica is enough: the command learns the other members from it and polls them all. LAG
    is the age of the oldest batch that is not yet durable on a replica, as the primary reports it.
    RTT is how long the replica took to answer this command.

    With --dir it also shows a standalone engine or server. For a server, it shows the workers.
    """
    earlier: dict[bytes, Reply] = {}
    known = target
    while True:
        asked = asyncio.run(known.ask_all())
        view = known.evaluate(asked, tuple(earlier.values()))
        if view is not None:
            view = _with_engines(view, known)
        _print_status(asked, view, output, is_wide=is_wide, watches=every_s is not None)
        if every_s is None or needs_all:
            if view is None:
                raise unreachable_failure(asked)
            if EXITS[view.state]:
                raise click.exceptions.Exit(EXITS[view.state])
        elif view is None and output != JSON:
            unreachable_failure(asked).show()
        if every_s is None:
            return
        if view is not None and view.is_initialised:
            known = target.pinned_to(view)
        earlier |= {one.report.incarnation: one for one in asked if isinstance(one, Reply)}
        time.sleep(every_s)


def _with_engines(view: GroupView, target: GroupTarget) -> GroupView:
    return asyncio.run(with_engine_status(view, target.tls, target.reply_s))


def _print_status(
    asked: Sequence[PollResult],
    view: GroupView | None,
    output: str,
    *,
    is_wide: bool,
    watches: bool,
) -> None:
    if output == JSON:
        document = unreachable_document(asked) if view is None else document_of(view)
        if watches:
            print_json(document, one_line=True)
            sys.stdout.flush()
        else:
            print_json(document)
        return
    if watches and sys.stdout.isatty():
        click.echo(CLEAR, nl=False)
    if view is None:
        return
    if output == TSV:
        print_replicas(view.replicas, is_tsv=True, is_wide=is_wide)
    else:
        print_group(view, is_wide=is_wide)


@click.command("members")
@reply_timeout_option
@output_option
@group_options
def members(target: GroupTarget, output: str) -> None:
    """Show the group's member table.

    The replicas use the addresses in this table, not those in the application's configuration.
    """
    view = require_initialised(target.poll())
    header = ("SLOT", "REPLICA", "ADDRESS", "INCARNATION")
    rows = [(str(one.slot), one.name, one.address, one.incarnation.hex()) for one in view.replicas]
    if output == JSON:
        table = [
            {"index": one.slot, "name": one.name, "address": one.address}
            | {"incarnation": one.incarnation.hex()}
            for one in view.replicas
        ]
        print_json({"id": view.group_id.hex(), "epoch": view.epoch, "members": table})
    elif output == TSV:
        print_tsv(header, rows)
    else:
        click.echo(f"cluster {view.cluster}, group {view.group_id.hex()}, epoch {view.epoch}")
        print_table(header, rows)


@click.command("history")
@reply_timeout_option
@output_option
@group_options
def history(target: GroupTarget, output: str) -> None:
    """Show past primaries and the reason for each change, newest first.

    Each replica stores its last 64 views in its directory, so they survive a restart.
    """
    view = require_initialised(target.poll())
    told = asyncio.run(_histories(target, view))
    names = {one.slot: one.name for one in view.replicas}
    changes = changes_of(told)
    if output == JSON:
        print_json(
            [
                {
                    "at": time_of(one.at_us),
                    "from": one.before and (one.before.name or names.get(one.before.primary)),
                    "to": one.name or names.get(one.primary),
                    "view_before": one.before.view if one.before else None,
                    "view": one.view,
                    "reason": one.cause,
                    "took_ms": one.took_ms,
                    "by": one.by or None,
                }
                for one in changes
            ]
        )
        return
    header = ("AT", "FROM", "TO", "VIEWS", "REASON", "TOOK", "BY")
    rows = [
        (
            timestamp(time_of(one.at_us)),
            (one.before.name or names.get(one.before.primary, "?")) if one.before else "-",
            one.name or names.get(one.primary, "?"),
            f"{one.before.view}->{one.view}" if one.before else str(one.view),
            one.cause,
            duration(one.took_ms * 1000),
            one.by or "-",
        )
        for one in changes
    ]
    (print_tsv if output == TSV else print_table)(header, rows)


async def _histories(target: GroupTarget, view: GroupView) -> dict[int, tuple[ViewBegun, ...]]:
    async def one(replica: ReplicaView) -> tuple[int, tuple[ViewBegun, ...]]:
        if not replica.is_reachable:
            click.echo(f"note: the history of {replica.name} is missing: {replica.text}", err=True)
            return replica.slot, ()
        try:
            answer = await target.ask(replica.address, GetViewHistory())
        except NoAnswer as error:
            click.echo(f"note: the history of {replica.name} is missing: {error}", err=True)
            return replica.slot, ()
        return replica.slot, answer.views if isinstance(answer, ViewHistoryReply) else ()

    return dict(await asyncio.gather(*(one(replica) for replica in view.replicas)))


def _or_check_standalone(command: Callable[..., None]) -> Callable[..., None]:
    """Let the command check a standalone engine or server if its directory belongs to no group."""

    @functools.wraps(command)
    def run(*, name: str | None, output: str, **more: Any) -> None:
        try:
            command(name=name, output=output, **more)
        except StandaloneDirectory as standalone:
            if name is not None:
                raise
            found = ask_standalone(standalone, more["reply_s"])
            print_problems(found.state, found.reasons, {}, output)
            raise click.exceptions.Exit(EXITS[found.state]) from None

    return run


@click.command("check")
@click.option(
    "--can-lose",
    "name",
    metavar="REPLICA",
    help="Check only whether the group keeps its quorum without this replica. Exits with 0 if so,"
    " else 1.",
)
@reply_timeout_option
@output_option
@_or_check_standalone
@group_options
def check(target: GroupTarget, name: str | None, output: str) -> None:
    """List each problem with its remedy, or check whether a replica may be stopped.

    Without --can-lose, the problems and the exit code are those of `fusee cluster status`.
    """
    if name is None:
        view = _with_engines(target.poll(), target)
        print_problems(
            view.state, view.reasons, {one.name: one.slot for one in view.replicas}, output
        )
        raise click.exceptions.Exit(EXITS[view.state])
    view = require_initialised(target.poll())
    loss = loss_of(view, name)
    if loss is None:
        raise unknown_replica_failure(view, name)
    if output == JSON:
        print_json(
            {"can_lose": loss.keeps_quorum, "replica": name, "leads": loss.leads, "text": loss.text}
        )
    else:
        click.echo(f"{'yes' if loss.keeps_quorum else 'no'}: without {name} {loss.text}")
        if loss.keeps_quorum and loss.leads:
            click.echo(f"{name} is the primary; first run: fusee node drain --replica {name}")
    if not loss.keeps_quorum:
        raise click.exceptions.Exit(ExitCode.FAILED)
