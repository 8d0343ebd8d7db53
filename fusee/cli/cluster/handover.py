"""Request a handover and wait for the new primary. `failover` and `drain` use this."""

import asyncio
import getpass
import os
import socket
import time
from collections.abc import Sequence
from datetime import UTC, datetime

import click

from fusee.admin.plans.failover import FailoverPlan, outcome_of
from fusee.admin.status.poll import NoAnswer
from fusee.base.limits import HANDOVER_GRACE_S, HANDOVER_SETTLE_S
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import Seconds, waiting_option
from fusee.cli.output import visible
from fusee.cli.target.group import GroupTarget, failure_of_call
from fusee.wire.admin_messages import (
    GRACE_MS_MAX,
    Drain,
    HandOver,
    InterruptedStep,
    LeaveView,
    OperationStarted,
    RequestRefusal,
)
from fusee.wire.hello import TEXT_MAX
lazy from fusee.admin.status.group_view import GroupView, PrimaryInfo, ReplicaView

_POLL_S = 0.01

lead_timeout_option = waiting_option("How long to wait for the new primary.", 10.0)
grace_option = click.option(
    "--grace",
    "grace_s",
    type=Seconds(0, GRACE_MS_MAX / 1000),
    default=HANDOVER_GRACE_S,
    show_default=True,
    metavar="SECONDS",
    help="How long running step functions may take to finish first. No new step starts meanwhile.",
)


def operator_name() -> str:
    """Return `user@host` of this command, which the group records in its view history."""
    try:
        user = getpass.getuser()
    except KeyError, OSError:  # Containers run users without a name.
        user = str(os.getuid())
    return f"{user}@{socket.gethostname()}"[:TEXT_MAX]


def note(text: str) -> None:
    """Print a timestamped progress line on stderr, so that stdout carries only the result."""
    at = datetime.now(UTC).strftime("%H:%M:%S.%f")[:-3]
    click.echo(f"{at}  {text}", err=True)


async def hand_over(
    target: GroupTarget, view: GroupView, move: FailoverPlan, *, grace_s: float, timeout_s: float
) -> tuple[PrimaryInfo, tuple[InterruptedStep, ...]]:
    """Ask the primary to hand over once its running steps finish or the grace period ends.

    Return the new primary and the steps that were interrupted. Fails with exit code 5, 6 or 7.
    """
    question = HandOver(
        view.group_id, move.view, move.to.slot, round(grace_s * 1000), operator_name()
    )
    note(f"asking {move.primary.name} to hand over to {move.to.name}, at op {move.head_op:,}")
    if missing := ", ".join(move.to.missing_code):
        note(f"warning: {move.to.name} lacks {visible(missing)}, which open runs or schedules need")
    if apart := " and ".join(move.to.unconnected):
        note(f"warning: {move.to.name} has no connection to {apart}, where calls will then wait")
    cut_off: tuple[InterruptedStep, ...] = ()
    try:
        answer = await target.ask(move.primary.address, question, grace_s + HANDOVER_SETTLE_S)
    except NoAnswer as error:
        if not error.was_sent:
            raise failure_of_call(error) from None
        note(f"{error}: the request may have arrived")  # Polling the group shows the outcome.
    else:
        if isinstance(answer, RequestRefusal):
            raise CommandFailed(ExitCode.REFUSED, f"refused: {answer.text}")
        if isinstance(answer, OperationStarted):
            cut_off = answer.cut_off
            for line in interruption_lines(move.primary.name, cut_off, answer.note):
                note(line)
    return await wait_for_new_primary(target, view, move.view, move.head_op, timeout_s), cut_off


def interruption_lines(primary: str, cut_off: Sequence[InterruptedStep], remark: str) -> list[str]:
    """Return a line for each step that a primary has cut off, and one for its remark, if any."""
    lines = [
        f"step '{one.step}' of run {one.run} was interrupted and will run again" for one in cut_off
    ]
    return [*lines, f"{primary}: {remark}"] if remark else lines


def cut_off_rows(cut_off: Sequence[InterruptedStep]) -> list[dict[str, str]]:
    """Return the field `cut_off` of a command's JSON."""
    return [{"run": one.run, "step": one.step} for one in cut_off]


async def set_drained(
    target: GroupTarget, view: GroupView, replica: ReplicaView, *, is_drained: bool
) -> None:
    """Bar a replica from becoming primary, or lift the bar. Fails with exit code 5, 7 or 8."""
    try:
        answer = await target.ask(replica.address, Drain(view.group_id, is_drained))
    except NoAnswer as error:
        raise failure_of_call(error) from None
    if isinstance(answer, RequestRefusal):
        raise CommandFailed(ExitCode.REFUSED, f"refused: {answer.text}")


async def request_view_change(
    target: GroupTarget, view: GroupView, members: Sequence[ReplicaView]
) -> None:
    """Make backups leave their view, as if their timeout for the primary had expired."""

    async def one(member: ReplicaView) -> None:
        question = LeaveView(view.group_id, member.view or 0, operator_name())
        try:
            answer = await target.ask(member.address, question)
        except NoAnswer as error:
            note(str(error))
            return
        told = (
            answer.text
            if isinstance(answer, RequestRefusal)
            else f"{member.name} is starting a view change"
        )
        note(told)

    await asyncio.gather(*(one(member) for member in members))


async def wait_for_new_primary(
    target: GroupTarget, view: GroupView, ended_view: int, head_op: int, timeout_s: float
) -> PrimaryInfo:
    """Wait for a primary of a view after `ended_view` whose log a quorum holds.

    Fails with exit code 6 after `timeout_s`.
    """
    deadline = time.monotonic() + timeout_s
    while True:
        now = await target.pinned_to(view).find_primary()
        leader = outcome_of(now, ended_view, head_op) if now is not None else None
        if now is not None and leader is not None:
            note(
                f"{leader.replica} is the primary in view {leader.view}; a quorum has op"
                f" {now.confirmed_op:,}"
            )
            return leader
        if time.monotonic() >= deadline:
            raise CommandFailed(
                ExitCode.UNKNOWN,
                f"outcome unknown: no view after {ended_view} has a primary with a quorum within"
                f" {timeout_s:g} s. The failover may still complete.\nfollow: fusee cluster"
                f" failover --follow {ended_view}",
            )
        await asyncio.sleep(_POLL_S)
