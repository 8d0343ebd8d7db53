"""Answer an operator's requests about runs, from `owner.sock` or from the network."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any, Protocol, cast

from msgspec.structs import astuple

from fusee.admin import messages
from fusee.admin.error_mapping import refusal_of
from fusee.admin.messages import Refusal, RefusalKind
from fusee.admin.run_tree import tree_of
from fusee.api import requests
from fusee.api.requests import Caller
from fusee.base.errors import FuseeError
from fusee.base.limits import ADMIN_ANSWER_BYTES_MAX
from fusee.base.logging import logger
from fusee.base.names import check_id, check_name
from fusee.engine.describe import RunStatus

if TYPE_CHECKING:
    from fusee.admin.messages import Answer, OwnerInfo, Request

LOGGER = logger("fusee.admin")


class AdminTarget(Caller, Protocol):
    """The interface of an engine that operator requests need."""

    def check_usable(self) -> None:
        """Raise `FuseeError` if the engine does not accept calls."""
        ...

    def info(self) -> OwnerInfo:
        """Return the owning process's identity and its run counts."""
        ...


async def answer_request(target: AdminTarget, request: Request) -> Answer:
    """Execute a request. Every error becomes a refusal, and the engine keeps running."""
    try:
        target.check_usable()
    except FuseeError as error:
        return Refusal(RefusalKind.CLOSING, f"process {os.getpid()}: {error}")
    try:
        return await _carry_out(target, request)
    except Exception as error:
        refused = refusal_of(error)
        if refused.kind == RefusalKind.INTERNAL:
            LOGGER.exception("admin: a request failed")
        return refused


def encode_answer(answer: Answer) -> bytes:
    """Return the bytes of an answer, or of a refusal if it is too large to send."""
    body = messages.encode_message(answer)
    if len(body) <= ADMIN_ANSWER_BYTES_MAX:
        return body
    text = f"the answer has {len(body)} bytes, which is too large; ask for less (runs list --limit)"
    return messages.encode_message(Refusal(RefusalKind.TOO_LARGE, text))


async def _describe_run(target: AdminTarget, request: messages.AskRun) -> messages.RunReply:
    show = requests.ShowRequest(check_id(request.id), request.ordinal, True, request.full_inputs)
    info, journal = await target.call(show)
    if not request.with_result or info.status != RunStatus.COMPLETED:
        return messages.RunReply(info, journal)
    _, closed = await target.call(requests.ResultRequest(info.id, info.ordinal))
    return messages.RunReply(info, journal, closed.payload)


async def _carry_out(target: AdminTarget, request: Request) -> Answer:
    """Dispatch a request. New calls use `SendCall`; the other messages exist in every release."""
    call = target.call
    match request:
        case messages.SendCall():
            inner = cast("requests.Request[Any]", request.request)
            return messages.CallResult(inner.answer_of(await call(inner)))
        case messages.AskInfo():
            return target.info()
        case messages.AskRuns(wanted):
            found = await call(requests.ListRunsRequest(*astuple(wanted)))
            return messages.RunListReply(found.rows, found.cursor)
        case messages.AskCount(query):
            return messages.CountReply(await call(requests.CountRunsRequest(query)))
        case messages.AskRun():
            return await _describe_run(target, request)
        case messages.SendSignal(workflow_id, name, payload, signal_id, ordinal):
            check_id(workflow_id)
            check_id(signal_id, what="signal's ID")
            check_name(name, what="signal's name")
            signal = requests.SignalRequest(workflow_id, ordinal, name, payload, signal_id)
            return messages.SignalAck(await call(signal))
        case messages.AskQuery(workflow_id, name, payload, ordinal):
            asked = requests.QueryRequest(check_id(workflow_id), ordinal, name, payload)
            return messages.QueryReply(await call(asked))
        case messages.DeleteRun(workflow_id, ordinal):
            return messages.DeleteReply(
                await call(requests.DeleteRequest(check_id(workflow_id), ordinal))
            )
        case messages.AskTree(workflow_id, ordinal):
            return messages.TreeReply(await tree_of(target, check_id(workflow_id), ordinal))
