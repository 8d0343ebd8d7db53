"""Apply payload encryption to calls: refuse those that would expose data, and encrypt the rest."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, TypeVar

import msgspec

from fusee.api import requests
from fusee.api.encryption import decrypt_call, decrypt_reply, encrypt_call, needs_key
from fusee.api.envelopes import Unread
from fusee.base.errors import KeyMissing, UpgradeRequired
from fusee.base.format_levels import FormatLevel
from fusee.client.forwarding import value_of
from fusee.engine.encryption import (
    LEVEL_NEEDED,
    NO_KEY,
    begin_encryption,
    has_marker,
    is_confidential,
    wants_encryption,
)
from fusee.wire.calls import CallReply

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.api.requests import Request
    from fusee.engine.core import Core
    from fusee.record.encryption.cipher import Cipher

    Send = Callable[[Request[Any]], Awaitable[CallReply | Unread]]

T = TypeVar("T")

_NO_NEW_DATA = (requests.OutcomesRequest, requests.QueryRequest, requests.ResultRequest)
"""Requests that record nothing, or only what an open run has produced."""

encode_message = msgspec.msgpack.Encoder().encode
_decode_request = msgspec.msgpack.Decoder(requests.AnyRequest).decode
_decode_reply = msgspec.msgpack.Decoder(CallReply).decode


def check_call(core: Core, request: Request[Any]) -> None:
    """Raise if a primary whose `refuses_data` is set must not execute this request (EN-4)."""
    if core.draining:
        return  # The handler refuses the call, and another replica may be able to take it.
    if not core.encrypts and core.log.format_level >= FormatLevel.ENCRYPTION:
        begin_encryption(core)  # The group has been upgraded during this reign.
    elif not core.encrypts:
        _check_without_level(request)
    elif needs_key(request):
        raise KeyMissing(NO_KEY)


def _check_without_level(request: Request[Any]) -> None:
    """Refuse new data on an engine that should encrypt, in a group that cannot do so yet."""
    if needs_key(request) and not isinstance(request, _NO_NEW_DATA):
        raise UpgradeRequired(LEVEL_NEEDED)


async def forward(core: Core, request: Request[Any], send: Send) -> Any:
    """Send a request to the primary, and return the reply.

    A replica that defers encryption also encrypts its calls: the primary may have turned encryption
    on a moment ago.
    """
    cipher = core.table.codec.cipher
    if cipher is None:
        if has_marker(core) and needs_key(request):
            raise KeyMissing(NO_KEY)
        return value_of(await send(request))
    if core.log.format_level < FormatLevel.ENCRYPTION:
        if wants_encryption(core):
            _check_without_level(request)
        return value_of(await send(request))
    call = encrypt_call(cipher, encode_message(request))
    try:
        outer = value_of(await send(requests.EncryptedRequest(call)))
    except KeyMissing:  # The primary lacks the key, and has not executed the request.
        if is_confidential(core) and needs_key(request):
            raise
        return value_of(await send(request))
    try:
        reply: CallReply | Unread = _decode_reply(decrypt_reply(cipher, outer.payload, call))
    except msgspec.ValidationError as error:
        reply = Unread(str(error))
    return value_of(reply)


def decrypt_request(cipher: Cipher | None, call: bytes, receiver: str) -> Request[Any] | Unread:
    """Return the request in an `EncryptedRequest`. Raises `KeyMissing` or `DecodeError`."""
    try:
        request: Request[Any] = _decode_request(decrypt_call(cipher, call, receiver))
    except msgspec.MsgspecError as error:
        return Unread(str(error))
    return request
