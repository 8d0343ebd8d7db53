"""Answer an operator's requests about runs, from `owner.sock` or from the network."""

import asyncio
import os
from typing import Any, Protocol

from msgspec.structs import astuple

from fusee.admin import messages
from fusee.admin.error_mapping import refusal_of
from fusee.admin.messages import Answer, OwnerInfo, Refusal, RefusalKind, Request
from fusee.admin.run_tree import tree_of
from fusee.api import requests
from fusee.api.encryption import decrypt_call, encrypt_reply, without_key
from fusee.api.requests import Caller
from fusee.base.errors import FuseeError, KeyMissing
from fusee.base.limits import ADMIN_ANSWER_BYTES_MAX
from fusee.base.logging import logger
from fusee.base.names import check_id, check_name
from fusee.engine.reports.describe import RunStatus
from fusee.wire.frame import BadFrame
lazy from fusee.record.encryption.cipher import Cipher

LOGGER = logger("fusee.admin")
BEGUN_MAX = 10
"""How many requests of a `SendCalls` begin in one pass of the loop, which they would block."""


class AdminTarget(Caller, Protocol):
    """The interface of an engine that operator requests need."""

    @property
    def cipher(self) -> Cipher | None:
        """The engine's keys for payload encryption, if it has any."""
        ...

    @property
    def is_confidential(self) -> bool:
        """Whether only a command that has the key may send or see user data."""
        ...

    @property
    def is_server(self) -> bool:
        """Whether this is a server, which passes encrypted requests on to a worker."""
        ...

    def check_usable(self) -> None:
        """Raise `FuseeError` if the engine does not accept calls."""
        ...

    def info(self) -> OwnerInfo:
        """Return the owning process's identity and its run counts."""
        ...

    def finalize_upgrade(self) -> None:
        """Commit the newest format level of a standalone server. Raises `UpgradeRequired`."""
        ...

    def accept_build(self, build: str, by: str) -> None:
        """Note in this process's directory that an operator has accepted a build."""
        ...

    def compact_store(self, request: messages.CompactStore) -> messages.Progress:
        """Begin to compact this process's run store, or report how far that has come."""
        ...

    def trim_log(self, request: messages.TrimLog) -> messages.Progress:
        """Begin a full trim of this process's log, or report how far that has come."""
        ...


class CommandTarget(AdminTarget, Protocol):
    """Answers the `fusee` command."""

    async def answer(self, body: bytes) -> bytes:
        """Answer an encoded request that has come over the network."""
        ...


class KeylessTarget:
    """The view of an engine that uses encryption for a command that has no key."""

    cipher: Cipher | None = None
    is_confidential = True
    is_server = False

    def __init__(self, target: AdminTarget) -> None:
        self._target = target

    def check_usable(self) -> None:
        """See `AdminTarget.check_usable`."""
        self._target.check_usable()

    def info(self) -> OwnerInfo:
        """See `AdminTarget.info`."""
        return self._target.info()

    def finalize_upgrade(self) -> None:
        """See `AdminTarget.finalize_upgrade`."""
        self._target.finalize_upgrade()

    def accept_build(self, build: str, by: str) -> None:
        """See `AdminTarget.accept_build`."""
        self._target.accept_build(build, by)

    def compact_store(self, request: messages.CompactStore) -> messages.Progress:
        """See `AdminTarget.compact_store`."""
        return self._target.compact_store(request)

    def trim_log(self, request: messages.TrimLog) -> messages.Progress:
        """See `AdminTarget.trim_log`."""
        return self._target.trim_log(request)

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self._target.format_level

    async def call[R](self, request: requests.Request[R]) -> R:
        """Execute a request that needs no key. Raises `KeyMissing` for any other."""
        return await self._target.call(without_key(request))


async def answer_request(target: AdminTarget, request: Request) -> Answer:
    """Execute a request. Every error becomes a refusal, and the engine keeps running."""
    try:
        target.check_usable()
    except FuseeError as error:
        return Refusal(RefusalKind.CLOSING, f"process {os.getpid()}: {error}")
    try:
        if isinstance(request, messages.EncryptedMessage):
            return await _answer_encrypted(target, request.data)
        if target.is_confidential:
            target = KeylessTarget(target)
        return await _carry_out(target, request)
    except Exception as error:
        return _refusal(error)


async def _answer_encrypted(target: AdminTarget, call: bytes) -> Answer:
    """Execute an encrypted request. A refusal may quote data, so it is encrypted too."""
    cipher = target.cipher
    if cipher is None and target.is_server:
        relayed = messages.encode_message(messages.EncryptedMessage(call))
        encoded: bytes = await target.call(requests.RelayRequest(relayed))
        return messages.decode_answer(encoded)
    body = decrypt_call(cipher, call, "the engine")
    assert cipher is not None, "it has decrypted the request"
    try:
        answer = await _carry_out(target, messages.decode_request(body))
    except BadFrame as bad:
        answer = Refusal(RefusalKind.BAD_FRAME, str(bad))
    except Exception as error:
        answer = _refusal(error)
    return messages.EncryptedMessage(encrypt_reply(cipher, encode_answer(answer), call))


def _refusal(error: Exception) -> Refusal:
    refused = refusal_of(error)
    if refused.kind == RefusalKind.INTERNAL:
        LOGGER.error("admin: a request failed", exc_info=error)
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
    try:
        _, closed = await target.call(requests.ResultRequest(info.id, info.ordinal, is_exact=True))
    except KeyMissing:
        return messages.RunReply(info, journal, b'"<encrypted>"')
    return messages.RunReply(info, journal, closed.payload)


async def _call_all(target: AdminTarget, message: messages.SendCalls) -> messages.CallResults:
    """Execute requests concurrently. The refusal of one does not affect the others (BK-7)."""

    async def answer(request: requests.Request[Any]) -> messages.CallResult | Refusal:
        try:
            return messages.CallResult(request.answer_of(await target.call(request)))
        except Exception as error:
            return _refusal(error)

    tasks: list[asyncio.Task[messages.CallResult | Refusal]] = []
    async with asyncio.TaskGroup() as group:
        while some := message.requests[len(tasks) : len(tasks) + BEGUN_MAX]:
            tasks += (group.create_task(answer(request)) for request in some)
            await asyncio.sleep(0)
    return messages.CallResults([task.result() for task in tasks])


async def _carry_out(target: AdminTarget, request: Request) -> Answer:
    """Dispatch a request. New calls use `SendCall`; the other messages exist in every release."""
    call = target.call
    match request:
        case messages.SendCall():
            inner = request.request
            return messages.CallResult(inner.answer_of(await call(inner)))
        case messages.SendCalls():
            return await _call_all(target, request)
        case messages.EncryptedMessage():
            return Refusal(RefusalKind.BAD_FRAME, "the request is encrypted twice")
        case messages.AskInfo():
            return target.info()
        case messages.FinalizeUpgrade():
            target.finalize_upgrade()
            return target.info()
        case messages.AcceptBuild(build, by):
            target.accept_build(build, by)
            return target.info()
        case messages.CompactStore():
            return target.compact_store(request)
        case messages.TrimLog():
            return target.trim_log(request)
        case messages.AskRuns(wanted):
            found = await call(requests.ListRunsRequest(*astuple(wanted)))
            return messages.RunListReply(found.rows, found.cursor)
        case messages.AskCount(query):
            return messages.CountReply(await call(requests.CountRunsRequest(query)))
        case messages.AskRun():
            return await _describe_run(target, request)
        case messages.SendSignal(workflow_id, name, payload, signal_id, ordinal, by, reason):
            check_id(workflow_id)
            check_id(signal_id, what="signal's ID")
            check_name(name, what="signal's name")
            signal = requests.SignalRequest(
                workflow_id, ordinal, name, payload, signal_id, is_external=request.is_external
            )
            return messages.SignalAck(await call(signal.with_actor(by, reason)))
        case messages.AskQuery(workflow_id, name, payload, ordinal, is_external):
            asked = requests.QueryRequest(
                check_id(workflow_id), ordinal, name, payload, is_external
            )
            return messages.QueryReply(await call(asked))
        case messages.DeleteRun(workflow_id, ordinal, by, reason):
            return messages.DeleteReply(
                await call(requests.DeleteRequest(check_id(workflow_id), ordinal, by, reason))
            )
        case messages.AskTree(workflow_id, ordinal):
            return messages.TreeReply(await tree_of(target, check_id(workflow_id), ordinal))
