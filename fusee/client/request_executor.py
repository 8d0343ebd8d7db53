"""Decrypt, check and execute a request that another engine has sent, and build its reply.

The origin has checked a call against its own workflows. This engine checks it again against its own
before it appends anything, because the two may run different releases (CA-3).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from fusee.api.encryption import encrypt_reply, without_key
from fusee.api.envelopes import Unread
from fusee.api.requests import EncryptedRequest, StartRequest
from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    DecodeError,
    EngineError,
    EngineStopped,
    NotPrimary,
    PayloadMismatch,
    UnknownWorkflow,
)
from fusee.base.format_levels import FormatLevel, call_at_level, level_needed
from fusee.base.names import check_id
from fusee.base.version import __version__
from fusee.client.encryption import decrypt_request, encode_message
from fusee.engine.encryption import is_confidential
from fusee.record.failure.encode import encode_failure
from fusee.wire.calls import ErrorReply, ValueReply

if TYPE_CHECKING:
    from fusee.api.requests import Request
    from fusee.client.local import LocalDispatcher
    from fusee.sdk.registry import Registry
    from fusee.sdk.workflow import Workflow
    from fusee.wire.calls import CallReply


class RequestExecutor:
    """The part of answering a call that does not depend on its transport."""

    def __init__(
        self,
        local: LocalDispatcher,
        registry: Registry,
        *,
        who: str,
        accepts_unknown_workflows: bool,
    ) -> None:
        """`who` names this engine in errors, for example "the primary, replica a"."""
        self._local = local
        self._registry = registry
        self._who = who
        self._accepts_unknown_workflows = accepts_unknown_workflows

    async def _reply_to(self, sent: Request[Any] | Unread) -> CallReply:
        if isinstance(sent, EncryptedRequest):
            return await self._reply_to_encrypted(sent.call)
        if not isinstance(sent, Unread) and is_confidential(self._local.core):
            sent = without_key(sent)
        return await self._execute(sent)

    async def _reply_to_encrypted(self, call: bytes) -> CallReply:
        """Execute an encrypted request. Its errors may quote data, so they are encrypted too."""
        core = self._local.core
        cipher = core.table.codec.cipher
        request = decrypt_request(cipher, call, f"{self._who},")
        assert cipher is not None, "it has decrypted the request"
        try:
            reply = await self._execute(request)
        except Exception as error:
            if isinstance(error, NotPrimary | EngineStopped) or core.closing:
                raise
            reply = error_reply(error, self._local.format_level)
        return ValueReply(encrypt_reply(cipher, encode_message(reply), call))

    async def _execute(self, sent: Request[Any] | Unread) -> CallReply:
        if isinstance(sent, Unread):
            raise EngineError(
                f"{self._who} of release {__version__}, does not understand this call: {sent.text}"
            )
        request: Request[Any] = (
            self._checked_start(sent) if isinstance(sent, StartRequest) else sent
        )
        return request.answer_of(await self._local.call(request))

    def _checked_start(self, sent: StartRequest) -> StartRequest:
        """Check a start against this engine's workflows, and return it with its retention set."""
        check_id(sent.workflow_id, what="workflow ID")
        workflow = self._registry.find(sent.workflow, sent.version)
        if self._local.core.table.of_request(sent.workflow_id, sent.request_id) is not None:
            retention_s = 0  # A primary of another release has already started the run.
        elif workflow is None:
            retention_s = self._retention_without_code(sent)
        else:
            self._check_input(workflow, sent)
            retention_s = workflow.retention_s
        return replace(sent, retention_s=retention_s, is_acknowledged=True)

    def _retention_without_code(self, sent: StartRequest) -> int:
        """Return the retention for a workflow that only the origin has, or raise `UnknownWorkflow`.

        An accepted run is held until a replica with its code is the primary.
        """
        if not self._accepts_unknown_workflows:
            advice = (
                "roll out the release that has it to all replicas first, or set"
                " accept_unknown_workflows = true to hold such runs until a replica that has it"
                " leads"
            )
        elif sent.on_conflict == "terminate_existing":
            advice = (
                "accept_unknown_workflows does not apply with terminate_existing, which would"
                " replace an open run with one that is held. Start it again when the deploy has"
                " finished"
            )
        elif sent.retention_s is None:
            advice = level_needed("accept_unknown_workflows", FormatLevel.START_CONTEXT)
        else:
            return sent.retention_s
        known = ", ".join(self._registry.versions(sent.workflow)) or "none"
        raise UnknownWorkflow(
            f"workflow {sent.workflow}@{sent.version} is not registered with {self._who}"
            f" (registered versions: {known}): {advice}"
        )

    def _check_input(self, workflow: Workflow[Any, Any], sent: StartRequest) -> None:
        try:
            workflow.signature.decode_call(sent.input)
        except DecodeError as error:
            text = f"the arguments do not match the workflow on {self._who}: {error}"
            raise PayloadMismatch(text) from None


def error_reply(error: Exception, format_level: int) -> ErrorReply:
    """Encode an error as a reply. The handle of a run in it is replaced by the run's ordinal."""
    ordinal = 0
    if isinstance(error, AlreadyRunning | AlreadyFinished):
        run: Any = error.run
        ordinal, error.run = run.ordinal, None
    return ErrorReply(
        call_at_level(format_level, encode_failure, error.with_traceback(None)), ordinal
    )
