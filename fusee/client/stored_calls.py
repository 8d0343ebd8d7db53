"""The two ends of a stored call: the client that packs it, and the worker that unpacks it."""

from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Any

from msgspec.structs import replace

from fusee.api.encryption import encrypt_call
from fusee.api.envelopes import Unread
from fusee.api.requests import (
    AnyRequest,
    Caller,
    CheckStartRequest,
    ExecuteStoredRequest,
    ListQueuesRequest,
    Request,
    SignalRequest,
    StartRequest,
    StoreCallRequest,
    StoredOutcome,
)
from fusee.base.checksum import hash128
from fusee.base.errors import (
    Backlogged,
    EngineError,
    KeyMissing,
    PayloadTooLarge,
    UnknownWorkflow,
)
from fusee.base.limits import STORED_CALL_BYTES_MAX
from fusee.client.deferred_starts import check_debounce, check_queue, lane_of, undefined_queue
from fusee.client.encryption import decrypt_request, encode_message
from fusee.engine.encryption.policy import has_marker, is_confidential, missing_key_text
from fusee.wire.body import body_decoder
from fusee.wire.calls import StartReply
from fusee.wire.frame import BadFrame
lazy from fusee.engine.core import Core

STORES: ContextVar[bool] = ContextVar("fusee_stores", default=False)
"""Tells a client's router to store the present call. Tracing lies between the two."""
ERROR_CHARS_MAX = 500
_TEMPORARY = (EngineError, UnknownWorkflow, KeyMissing, Backlogged)
"""The errors that say nothing against the call itself. Their texts have no user data."""
_decode_request = body_decoder(AnyRequest)


class StoringCaller:
    """Wraps the `Caller` of a client, so that the server stores starts and signals."""

    def __init__(self, inner: Caller) -> None:
        self._inner = inner

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self._inner.format_level

    async def call[R](self, request: Request[R]) -> R:
        """See `Caller.call`."""
        token = STORES.set(_can_store(request))
        try:
            return await self._inner.call(request)
        finally:
            STORES.reset(token)


def _can_store(request: Request[Any]) -> bool:
    """A caller that goes on to wait for a result must learn of a refusal, and needs a worker."""
    if isinstance(request, StartRequest):
        return request.is_acknowledged and not (request.message and request.message.is_update)
    return isinstance(request, SignalRequest)


async def store_call(
    send: Callable[[Request[Any]], Awaitable[Any]],
    core: Core,
    entropy: Callable[[int], bytes],
    request: Any,
) -> Any:
    """Have the server store a start or a signal. A start's reply then has the ordinal 0."""
    first = request.for_first_attempt(entropy)
    if isinstance(request, StartRequest):
        check_debounce(request)
        if name := undefined_queue(request):
            check_queue(name, await _queues_of_server(send, request))
    else:
        first = replace(first, call_id=entropy(8).hex())
    await send(pack_call(core, first))
    return StartReply(0, False, False) if isinstance(request, StartRequest) else False


async def _queues_of_server(
    send: Callable[[Request[Any]], Awaitable[Any]], start: StartRequest
) -> list[str] | None:
    """Return the names of the server's queues, or None if no worker may have declared its own."""
    request = ListQueuesRequest(skips_store=True)
    if not (queues := await send(request)):
        try:
            await send(CheckStartRequest(start.workflow, start.version, None))
        except UnknownWorkflow:
            return None
        queues = await send(request)  # That worker may have connected just now.
    return [queue.name for queue in queues]


def pack_call(core: Core, request: StartRequest | SignalRequest) -> StoreCallRequest:
    """Return the request that stores a call, which must have its idempotency key."""
    call, cipher = encode_message(request), core.table.codec.cipher
    if len(call) > STORED_CALL_BYTES_MAX:
        text = f"the call has {len(call):,} bytes, and may have {STORED_CALL_BYTES_MAX:,}"
        raise PayloadTooLarge(f"{text}; send less", len(call), STORED_CALL_BYTES_MAX, "call")
    key_ids: list[str] = []
    if cipher is not None and is_confidential(core):
        call, key_ids = encrypt_call(cipher, call), list(cipher.key_ids)
    elif has_marker(core):
        raise KeyMissing(missing_key_text())
    name, version = request.needed_code or (getattr(request, "name", ""), None)
    stored = StoreCallRequest(request.workflow_id, name, version, call, request.identity, key_ids)
    if isinstance(request, StartRequest) and (lane := lane_of(request)):
        return replace(stored, lane=int.from_bytes(hash128(lane.encode())[:7], "big"))
    return stored


def unpack_call(core: Core, stored: ExecuteStoredRequest, who: str) -> Request[Any] | Unread:
    """Return the request of a stored call. Raises `KeyMissing` or `DecodeError`."""
    request: Request[Any] | Unread
    if stored.is_encrypted:
        request = decrypt_request(core.table.codec.cipher, stored.call, who)
    else:
        try:
            request = _decode_request(stored.call)
        except BadFrame as error:
            request = Unread(str(error))
    if stored.is_repeat and not isinstance(request, Unread):
        return request.for_retry(since=1)
    return request


def outcome_of(core: Core, error: Exception) -> StoredOutcome:
    """Return what the server learns of an error. A refusal's text may quote user data (EN-6)."""
    is_temporary, name = isinstance(error, _TEMPORARY), type(error).__name__
    if is_confidential(core) and not is_temporary:
        return StoredOutcome(name)
    return StoredOutcome(f"{name}: {error}"[:ERROR_CHARS_MAX], is_temporary)
