"""Send a request about runs to a group. Any replica takes it, and forwards it to the primary."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from fusee.admin.messages import Refusal, RefusalKind, decode_answer, encode_message
from fusee.admin.status.poll import BRIEF_S, NoAnswer, ask, poll_replica
from fusee.admin.status.replies import NoReply, PollFailure, Reply
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.target.group import failure_of_call, unreachable_failure
from fusee.wire.admin_messages import (
    RequestRefusal,
    RequestRefusalReason,
    RunsAnswer,
    RunsRequest,
)
from fusee.wire.frame import BadFrame, WireFrameFault

if TYPE_CHECKING:
    from fusee.admin.messages import Answer, Request
    from fusee.cli.target.group import GroupTarget


def ask_replicas(group: GroupTarget, request: Request, timeout_s: float, changes: bool) -> Answer:
    """Return the answer of the first replica that gives one, which may be a refusal.

    Raises `CommandFailed` if none does.

    A request that `changes` something is not sent to a second replica if the first may have
    carried it out.
    """
    return asyncio.run(_ask_in_turn(group, request, timeout_s, changes))


class _Probes:
    """Asks the replicas for their status in turn. A slow one does not hold up the next."""

    def __init__(self, group: GroupTarget, timeout_s: float) -> None:
        self._tls, self._timeout_s = group.tls, timeout_s
        self._known, self._untried = set(group.seeds), list(group.seeds)
        self._open: list[asyncio.Task[Reply | NoReply]] = []

    async def next(self) -> Reply | NoReply | None:
        """Return the next result, or None after the last. `asyncio.run` ends the open probes."""
        while not (done := [task for task in self._open if task.done()]):
            if self._untried:
                probe = poll_replica(self._untried.pop(0), self._tls, self._timeout_s)
                self._open.append(asyncio.create_task(probe))
            if not self._open:
                return None
            await asyncio.wait(self._open, timeout=BRIEF_S, return_when=asyncio.FIRST_COMPLETED)
        self._open.remove(done[0])
        if isinstance(result := done[0].result(), Reply):
            members = [one.address for one in result.report.members]
            self._untried += [address for address in members if address not in self._known]
            self._known.update(members)
        return result


async def _ask_in_turn(
    group: GroupTarget, request: Request, timeout_s: float, changes: bool
) -> Answer:
    probes = _Probes(group, min(group.reply_s, timeout_s))
    unreachable: list[Reply | NoReply] = []
    declined: list[str] = []
    while (probed := await probes.next()) is not None:
        if isinstance(probed, NoReply):
            unreachable.append(probed)
            continue
        address = probed.address
        try:
            reply = await ask(address, RunsRequest(encode_message(request)), group.tls, timeout_s)
        except NoAnswer as error:
            if error.was_sent and changes:
                raise failure_of_call(error) from None
            if error.trouble is PollFailure.NO_ANSWER:  # The whole timeout has passed.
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
