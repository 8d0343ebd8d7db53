"""Execute the calls that a worker or client addresses to the server itself, such as lists."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import msgspec

from fusee.api import requests
from fusee.base.errors import EngineError, EngineStopped, NotPrimary
from fusee.base.version import __version__
from fusee.record.failure.encode import encode_failure
from fusee.wire.body import body_decoder
from fusee.wire.calls import ErrorReply
from fusee.wire.frame import BadFrame
from fusee.wire.worker_messages import Answer, Retry

if TYPE_CHECKING:
    from fusee.client.local import LocalDispatcher
    from fusee.wire.calls import CallReply

_ServerRequest = (
    requests.ListRunsRequest
    | requests.CountRunsRequest
    | requests.StatusCountsRequest
    | requests.ListLimitsRequest
    | requests.ChangeLimitRequest
    | requests.BackupRequest
    | requests.EndRestorePauseRequest
)
_decode = body_decoder(_ServerRequest)
_encode = msgspec.msgpack.Encoder().encode


async def execute_call(local: LocalDispatcher, encoded: bytes) -> Answer | Retry:
    """Execute an encoded request, and return its end. The router gives that the call's number."""
    reply: CallReply
    try:
        request = _request_of(encoded)
        reply = request.answer_of(await local.call(request))
    except (NotPrimary, EngineStopped):
        return Retry(1, True, "the server is no longer the primary")
    except Exception as error:
        reply = ErrorReply(encode_failure(error.with_traceback(None)))
    return Answer(1, _encode(reply))


def _request_of(encoded: bytes) -> requests.Request[Any]:
    try:
        request: requests.Request[Any] = _decode(encoded)
    except BadFrame as error:
        text = f"the server, release {__version__}, does not execute this call itself: {error}"
        raise EngineError(text) from None
    return request
