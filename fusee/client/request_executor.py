"""Decrypt, check and execute a request that another engine has sent, and build its reply."""

from typing import Any

from fusee.api.encryption import encrypt_reply, without_key
from fusee.api.envelopes import Unread
from fusee.api.requests import EncryptedRequest, Request, StartRequest
from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    EngineError,
    EngineStopped,
    NotPrimary,
)
from fusee.base.run_rules import call_at_level
from fusee.base.version import __version__
from fusee.client.encryption import decrypt_request, encode_message
from fusee.client.start_check import KnownCode, check_start
from fusee.engine.encryption.policy import is_confidential
from fusee.values.failure.encode import encode_failure
from fusee.wire.calls import CallReply, ErrorReply, ValueReply
lazy from fusee.client.local import LocalDispatcher


class RequestExecutor:
    """The part of answering a call that does not depend on its transport."""

    def __init__(self, local: LocalDispatcher, code: KnownCode | None, who: str) -> None:
        """`who` names this engine in errors, for example "the primary, replica a"."""
        self._local = local
        self._code = code
        self._who = who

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
        request: Request[Any] = sent
        if isinstance(sent, StartRequest):
            # In server mode, only the start of a sender without code has no retention.
            is_worker = self._code is not None and self._code.others is not None
            is_plain_json = is_worker and sent.retention_s is None
            request = await check_start(
                self._code, sent, is_plain_json=is_plain_json, executor=self._who
            )
        return request.answer_of(await self._local.call(request))


def error_reply(error: Exception, format_level: int) -> ErrorReply:
    """Encode an error as a reply. The handle of a run in it is replaced by the run's ordinal."""
    ordinal = 0
    if isinstance(error, AlreadyRunning | AlreadyFinished):
        run: Any = error.run
        ordinal, error.run = run.ordinal, None
    return ErrorReply(
        call_at_level(format_level, encode_failure, error.with_traceback(None)), ordinal
    )
