"""`fusee cluster status`, `members`, `history` and `check`: they look and change nothing."""

from __future__ import annotations

import asyncio
import sys
import time
from typing import TYPE_CHECKING

import click

from fusee.admin.status.candidates import loss_of
from fusee.admin.status.poll import NoAnswer, ask, ask_group
from fusee.admin.status.replies import Reply
from fusee.admin.status.run_counts import with_run_counts
from fusee.admin.status.view_history import changes_of
from fusee.cli.cluster.status_output import (
    EXITS,
    document_of,
    print_group,
    print_replicas,
    silence_document,
    time_of,
)
from fusee.cli.exit_codes import ExitCode
from fusee.cli.group_target import (
    GroupTarget,
    founded,
    group_options,
    no_replica,
    nobody_answers,
)
from fusee.cli.options import Seconds, output_option
from fusee.cli.output import JSON, TSV, duration, print_json, print_table, print_tsv, timestamp
from fusee.wire.admin_messages import GetViewHistory, ViewBegun, ViewHistoryReply

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.admin.status.group_view import GroupView, ReplicaView
    from fusee.admin.status.replies import Asked

_CLEAR = "\x1b[H\x1b[2J"


@click.command("status")
@click.option(
    "--watch",
    "every_s",
    type=Seconds(0.1),
    metavar="SECONDS",
    help="Look again every so often, until Ctrl-C. JSON is then one line a look.",
)
@click.option(
    "--wide", "is_wide", is_flag=True, help="Also the lag in ops and bytes, and timeouts."
)
@click.option(
    "--require-all",
    "needs_all",
    is_flag=True,
    help="Let a group that is not healthy end --watch too, with its exit code.",
)
@output_option
@group_options
def status(
    target: GroupTarget, output: str, every_s: float | None, is_wide: bool, needs_all: bool
) -> None:
    """Show who leads, who lags, how many runs are open and held, and what to do.

    Any one live replica suffices: it names the others, and all are asked. LAG is how long the
    oldest batch waits that a backup's disk does not hold yet, by the primary's word; RTT is how
    long a replica took to answer this command.
    """
    earlier: dict[bytes, Reply] = {}
    known = target
    while True:
        asked = asyncio.run(ask_group(known.seeds, known.tls))
        view = known.judged(asked, tuple(earlier.values()))
        if view is not None:
            view = asyncio.run(with_run_counts(view, known.tls))
        _print_look(asked, view, output, is_wide=is_wide, watches=every_s is not None)
        if every_s is None or needs_all:
            if view is None:
                raise nobody_answers(asked)
            if EXITS[view.state]:
                raise click.exceptions.Exit(EXITS[view.state])
        elif view is None and output != JSON:
            nobody_answers(asked).show()
        if every_s is None:
            return
        if view is not None and view.is_initialised:
            known = target.of(view)
        earlier |= {one.standing.incarnation: one for one in asked if isinstance(one, Reply)}
        time.sleep(every_s)


def _print_look(
    asked: Sequence[Asked], view: GroupView | None, output: str, *, is_wide: bool, watches: bool
) -> None:
    if output == JSON:
        document = silence_document(asked) if view is None else document_of(view)
        if watches:
            print_json(document, one_line=True)
            sys.stdout.flush()
        else:
            print_json(document)
        return
    if watches and sys.stdout.isatty():
        click.echo(_CLEAR, nl=False)
    if view is None:
        return
    if output == TSV:
        print_replicas(view.replicas, is_tsv=True, is_wide=is_wide)
    else:
        print_group(view, is_wide=is_wide)


@click.command("members")
@output_option
@group_options
def members(target: GroupTarget, output: str) -> None:
    """Show the table of members that the group goes by.

    The addresses in it count, and not those in the application's code.
    """
    view = founded(target.look())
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
@output_option
@group_options
def history(target: GroupTarget, output: str) -> None:
    """Show which replica led when, and why that changed, newest first.

    Each replica keeps its last 64 views in its directory, also across restarts.
    """
    view = founded(target.look())
    told = asyncio.run(_histories(target, view))
    names = {one.slot: one.name for one in view.replicas}
    changes = changes_of(told)
    if output == JSON:
        print_json(
            [
                {
                    "at": time_of(one.at_us),
                    "from": names.get(one.before.primary) if one.before else None,
                    "to": names.get(one.primary),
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
            names.get(one.before.primary, "?") if one.before else "-",
            names.get(one.primary, "?"),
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
        try:
            answer = await ask(replica.address, GetViewHistory(), target.tls)
        except NoAnswer as error:
            click.echo(f"note: {replica.name} is missing here: {error}", err=True)
            return replica.slot, ()
        return replica.slot, answer.views if isinstance(answer, ViewHistoryReply) else ()

    return dict(await asyncio.gather(*(one(replica) for replica in view.replicas)))


@click.command("check")
@click.option(
    "--can-lose",
    "name",
    required=True,
    metavar="REPLICA",
    help="Whether the group goes on without this replica.",
)
@output_option
@group_options
def check(target: GroupTarget, name: str, output: str) -> None:
    """Say whether a replica may be stopped now: 0 for yes, 1 for no."""
    view = founded(target.look())
    loss = loss_of(view, name)
    if loss is None:
        raise no_replica(view, name)
    if output == JSON:
        print_json(
            {"can_lose": loss.is_bearable, "replica": name, "leads": loss.leads, "text": loss.text}
        )
    else:
        click.echo(f"{'yes' if loss.is_bearable else 'no'}: without {name} {loss.text}")
        if loss.is_bearable and loss.leads:
            click.echo(f"{name} leads; first: fusee node drain --replica {name}")
    if not loss.is_bearable:
        raise click.exceptions.Exit(ExitCode.FAILED)
