"""Send a request about runs to a group, through a replica that is the primary or hears it.

A backup forwards the request. A replica without a primary would only let it wait, and the outcome
of a change would then be unknown, so the command passes over such replicas (AD-28).
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing

from fusee.admin.messages import (
    Answer,
    Refusal,
    RefusalKind,
    Request,
    decode_answer,
    encode_message,
)
from fusee.admin.status.peer_reports import hears_primary, is_normal_in, is_silent
from fusee.admin.status.poll import BRIEF_S, NoAnswer, ReplicaConnection
from fusee.admin.status.replies import NoReply, PollFailure, PollResult, Reply
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.target.group import GroupTarget, failure_of_call, unreachable_failure
from fusee.vr.quorum import quorum_size
from fusee.wire.admin_messages import (
    ReplicaCondition,
    RequestRefusal,
    RequestRefusalReason,
    RunsAnswer,
    RunsRequest,
    StatusReply,
)
from fusee.wire.frame import BadFrame, WireFrameFault

PRIMARY_WAIT_S = 30.0
"""How long a command waits for a primary at most. A call in a replica waits as long."""
_AGAIN_S = 0.2
_NON_MEMBERS = {
    ReplicaCondition.BLANK: "it belongs to no group yet",
    ReplicaCondition.LEARNER: "it is a learner",
    ReplicaCondition.BARRED: "it is barred from its group",
    ReplicaCondition.STOPPED: "it has stopped",
}
"""In these states, a replica does not get a primary by an election."""


class ReplicaClient:
    """Sends requests to a group from one thread, and keeps its connection between them."""

    def __init__(self, group: GroupTarget, timeout_s: float) -> None:
        self._group, self._timeout_s = group, timeout_s
        self._runner = asyncio.Runner()
        self._kept: ReplicaConnection | None = None

    def ask(self, request: Request, *, changes: bool, needs_primary: bool = True) -> Answer:
        """Return the answer of the first suitable replica that gives one, which may be a refusal.

        A request that `changes` something is not sent to a second replica if the first may have
        carried it out. Without `needs_primary`, any replica will do if none has a primary.

        Raises:
            CommandFailed: No replica has answered the request.
        """
        question = RunsRequest(encode_message(request))
        return self._runner.run(self._ask(question, changes, needs_primary))

    def close(self) -> None:
        """Close the connection and its event loop."""
        if self._kept is not None:
            self._kept.close()
        self._runner.close()

    async def _ask(self, question: RunsRequest, changes: bool, needs_primary: bool) -> Answer:
        now, wait_s = asyncio.get_running_loop().time, min(self._timeout_s, PRIMARY_WAIT_S)
        deadline = now() + wait_s
        while True:
            search = _Search(self._group, min(self._group.reply_s, self._timeout_s))
            kept, self._kept = self._kept, None
            async with aclosing(search.candidates(kept, needs_primary)) as candidates:
                async for connection in candidates:
                    answer = await self._ask_one(connection, question, changes, search)
                    if answer is not None:
                        self._kept = search.take(connection)
                        return answer
            if not search.may_elect or now() + _AGAIN_S >= deadline:
                raise search.failure(wait_s)
            await asyncio.sleep(_AGAIN_S)

    async def _ask_one(
        self, connection: ReplicaConnection, question: RunsRequest, changes: bool, search: _Search
    ) -> Answer | None:
        """Return a replica's answer, or None if the request may go to another replica."""
        try:
            reply = await connection.ask(question, self._timeout_s)
        except NoAnswer as error:
            if error.was_sent and changes:
                raise failure_of_call(error) from None
            if error.trouble is PollFailure.NO_ANSWER:  # The whole timeout has passed.
                raise CommandFailed(ExitCode.UNAVAILABLE, str(error)) from None
            search.unreachable.append(NoReply(connection.address, error.trouble, str(error), 0))
            return None
        answer = _decoded(reply, changes) if isinstance(reply, RunsAnswer) else _refusal(reply)
        if isinstance(answer, Refusal) and answer.kind == RefusalKind.CLOSING:
            search.declined[connection.address] = answer.text
            return None
        return answer


class _Search:
    """Asks each replica once for its status, in turn. A slow one does not hold up the next."""

    def __init__(self, group: GroupTarget, timeout_s: float) -> None:
        self.unreachable: list[NoReply] = []
        self.declined: dict[str, str] = {}
        """By address, why a replica that has answered cannot take the request."""
        self.may_elect = False
        """Whether one of those is a member that may have a primary soon."""
        self._tls, self._timeout_s = group.tls, timeout_s
        self._known, self._untried = set(group.seeds), list(group.seeds)
        self._first: StatusReply | None = None
        self._connections: list[ReplicaConnection] = []
        self._probes: dict[asyncio.Task[PollResult], ReplicaConnection] = {}

    async def candidates(
        self, kept: ReplicaConnection | None, needs_primary: bool
    ) -> AsyncGenerator[ReplicaConnection]:
        """Yield the replicas to ask, the best first. Closing this closes their connections."""
        try:
            if kept is not None:
                # Its replica may have closed it, or lost its primary, since the last request.
                self._connections.append(kept)
                result = await kept.poll(min(BRIEF_S, self._timeout_s))
                if isinstance(result, Reply) and not _obstacle(result.report):
                    yield kept
            impaired: list[ReplicaConnection] = []
            isolated: list[ReplicaConnection] = []
            while (found := await self._next_reply()) is not None:
                connection, report = found
                if obstacle := _obstacle(report):
                    self.declined[connection.address] = obstacle
                    self.may_elect |= needs_primary and report.status not in _NON_MEMBERS
                    isolated += () if needs_primary else (connection,)
                elif report.key_problem or report.missing_code or report.is_store_stuck:
                    impaired.append(connection)  # It can serve some requests.
                else:
                    yield connection
            for connection in (*impaired, *isolated):
                yield connection
        finally:
            for task in self._probes:
                task.cancel()
            await asyncio.gather(*self._probes, return_exceptions=True)
            for connection in self._connections:
                connection.close()

    def take(self, connection: ReplicaConnection) -> ReplicaConnection:
        """Return a candidate's connection, which the caller must now close."""
        self._connections.remove(connection)
        return connection

    def failure(self, wait_s: float) -> CommandFailed:
        """Return the failure of a search that has found no replica for the request."""
        if not self.declined:
            return unreachable_failure(self.unreachable)
        lines = [f"{address}: {text}" for address, text in self.declined.items()]
        lines += [one.text for one in self.unreachable]
        summary = "no replica accepts requests about runs now"
        if self.may_elect:
            summary = f"no primary has answered within {wait_s:g} s; see `fusee cluster status`"
        return CommandFailed(ExitCode.UNAVAILABLE, "\n  ".join((summary, *lines)))

    async def _next_reply(self) -> tuple[ReplicaConnection, StatusReply] | None:
        """Return the next replica of the group that answers, or None after the last."""
        while self._untried or self._probes:
            done = next((task for task in self._probes if task.done()), None)
            if done is None:
                if self._untried:
                    connection = ReplicaConnection(self._untried.pop(0), self._tls)
                    self._connections.append(connection)
                    self._probes[asyncio.create_task(connection.poll(self._timeout_s))] = connection
                await asyncio.wait(
                    self._probes, timeout=BRIEF_S, return_when=asyncio.FIRST_COMPLETED
                )
                continue
            connection, result = self._probes.pop(done), done.result()
            if isinstance(result, NoReply):
                self.unreachable.append(result)
            elif self._follow(result.report):
                return connection, result.report
            else:
                self.declined[connection.address] = "it belongs to another group"
        return None

    def _follow(self, report: StatusReply) -> bool:
        """Note the addresses in a reply, unless an outdated one has led to another group."""
        first = self._first or report
        if report.cluster != first.cluster:
            return False
        if report.members and first.members and report.group_id != first.group_id:
            return False
        self._first = first if first.members else report
        for address in (*(one.address for one in report.members), *report.named):
            if address not in self._known:
                self._known.add(address)
                self._untried.append(address)
        return True


def _obstacle(report: StatusReply) -> str:
    """Return why a replica cannot pass a request to a primary now, or ""."""
    if report.status in _NON_MEMBERS:
        return _NON_MEMBERS[ReplicaCondition(report.status)]
    if not report.members or not is_normal_in(report, report.view):
        return "it has no primary"
    if report.is_blocked:
        return "its application's event loop is blocked"
    if report.is_leading:
        heard = sum(peer.is_connected and not is_silent(peer.heard_ms) for peer in report.peers)
        return "" if 1 + heard >= quorum_size(len(report.members)) else "it has lost its quorum"
    if hears_primary(report):
        return ""
    return "it has no primary"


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
