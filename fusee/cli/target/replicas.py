"""Send a request about runs to a group. Any replica takes it, and forwards it to the primary."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from fusee.admin.messages import Refusal, RefusalKind, decode_answer, encode_message
from fusee.admin.status.poll import NoAnswer, ask
from fusee.admin.status.replies import NoReply, PollFailure, Reply
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.target.group import failure_of_call, unreachable_failure
from fusee.wire.admin_messages import (
    GetStatus,
    RequestRefusal,
    RequestRefusalReason,
    RunsAnswer,
    RunsRequest,
    StatusReply,
)
from fusee.wire.frame import BadFrame, WireFrameFault

if TYPE_CHECKING:
    from fusee.admin.messages import Answer, Request
    from fusee.cli.target.group import GroupTarget

PROBE_S = 2.0
"""How long a replica may take to answer a status probe before the next one is tried."""


def ask_replicas(group: GroupTarget, request: Request, timeout_s: float, changes: bool) -> Answer:
    """Return the answer of the first replica that gives one, which may be a refusal.

    Raises `CommandFailed` if none does.

    A request that `changes` something is not sent to a second replica if the first may have
    carried it out.
    """
    return asyncio.run(_ask_in_turn(group, request, timeout_s, changes))


async def _ask_in_turn(
    group: GroupTarget, request: Request, timeout_s: float, changes: bool
) -> Answer:
    addresses = list(group.seeds)
    unreachable: list[Reply | NoReply] = []
    declined: list[str] = []
    for address in addresses:  # The list grows as replicas report the other members.
        is_sent = False
        try:
            report = await ask(address, GetStatus(), group.tls, min(PROBE_S, timeout_s))
            if isinstance(report, StatusReply):
                addresses += [m.address for m in report.members if m.address not in addresses]
            is_sent = True
            reply = await ask(address, RunsRequest(encode_message(request)), group.tls, timeout_s)
        except NoAnswer as error:
            if is_sent and error.was_sent and changes:
                raise failure_of_call(error) from None
            if is_sent and error.trouble is PollFailure.NO_ANSWER:  # The whole timeout has passed.
                raise CommandFailed(ExitCode.UNAVAILABLE, str(error)) from None
            unreachable.append(NoReply(address, error.trouble, str(error), 0))
            continue
        answer = _decoded(reply, changes) if isinstance(reply, RunsAnswer) else _refusal(reply)
        if not isinstance(answer, Refusal) or answer.kind != RefusalKind.CLOSING:
            return answer
        declined.append(f"{address}: {answer.text}")
    if not declined:
        raise unreachable_failure(unreachable)
    lines = "".join(f"\n  {line}" for line in declined)
    raise CommandFailed(ExitCode.UNAVAILABLE, f"no replica accepts requests about runs now{lines}")


def _decoded(reply: RunsAnswer, changes: bool) -> Answer:
    try:
        return decode_answer(reply.body)
    except BadFrame as bad:
        code = ExitCode.UNKNOWN if changes else ExitCode.UNAVAILABLE
        text = f"cannot decode the answer ({bad}); use the release that the replicas run"
        raise CommandFailed(code, text) from None


def _refusal(reply: object) -> Refusal:
    """Return the reason why a replica did not pass the request to its engine."""
    if isinstance(reply, RequestRefusal) and reply.reason == RequestRefusalReason.FAILED:
        return Refusal(RefusalKind.STOPPED, reply.text)
    if isinstance(reply, RequestRefusal) and reply.reason != RequestRefusalReason.NOT_UNDERSTOOD:
        return Refusal(RefusalKind.CLOSING, reply.text)
    if isinstance(reply, RequestRefusal) and reply.text.startswith(WireFrameFault.TOO_LARGE):
        text = "its release takes only 4 KiB with --seed; upgrade it, or use --dir on its host"
        return Refusal(RefusalKind.CLOSING, text)
    return Refusal(
        RefusalKind.CLOSING, "its release does not support `runs --seed`; use --dir on its host"
    )
