"""Encrypt whole requests and replies between processes, and say which requests need no key.

A message is encrypted as a whole, because user data is also in the texts of descriptions and
errors. A new request therefore needs no entry here unless it should work without the key (EN-6).
"""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Any, TypeVar, cast

from msgspec.structs import replace

from fusee.api import requests
from fusee.base.errors import DecodeError, KeyMissing, UpgradeRequired
from fusee.base.format_levels import FormatLevel
from fusee.engine.encryption import LEVEL_NEEDED, NO_KEY, begin_encryption
from fusee.record.encryption.cipher import BadCiphertext, decrypt, key_id_of
from fusee.record.encryption.fields import data_fields

if TYPE_CHECKING:
    from fusee.api.requests import Request
    from fusee.engine.core import Core
    from fusee.record.encryption.cipher import Cipher

R = TypeVar("R")

KEYLESS_REQUESTS: frozenset[type] = frozenset(
    {
        requests.BackupRequest,
        requests.ControlRequest,
        requests.CountRunsRequest,
        requests.DeleteRequest,
        requests.EndRestorePauseRequest,
        requests.JournalPageRequest,
        requests.ListRunsRequest,
        requests.ListLimitsRequest,
        requests.ChangeLimitRequest,
        requests.NewestRequest,
        requests.RelayRequest,
        requests.ShowRequest,
        requests.StatusCountsRequest,
    }
)
"""The requests whose results hold no user data, or can be given without it."""
DATA_FIELDS = frozenset({"ControlRequest.reason"})
"""The fields of those requests that hold user data. A caller needs the key to fill them."""
CLEAR_FIELDS = frozenset({"ControlRequest.request_id", "RelayRequest.message"})
"""Their other `bytes` fields. A test checks that each one is in one of the two sets."""

KEY_NEEDED = (
    "this call sends or returns user data, which is encrypted here, and the caller has no key;"
    " give it the key file (--key-file, or the setting encryption_key_file)"
)
REASON_DROPPED = (
    "the reason was not recorded, because no worker is connected and the server has no key to"
    " encrypt it"
)
_CALL, _REPLY = b"fusee call", b"fusee reply"
_TAG_BYTES = 16


@cache
def _data_fields_of(kind: type[Request[Any]]) -> tuple[str, ...]:
    return data_fields(kind, DATA_FIELDS, CLEAR_FIELDS)


_NO_NEW_DATA = (requests.OutcomesRequest, requests.QueryRequest, requests.ResultRequest)
"""Requests that record nothing, or only what an open run has produced."""


def needs_key(request: Request[Any]) -> bool:
    """Return whether a request or its result has user data."""
    kind = type(request)
    return kind not in KEYLESS_REQUESTS or any(getattr(request, n) for n in _data_fields_of(kind))


def without_key(request: Request[R]) -> Request[R]:
    """Return a request in the form that needs no key, or raise `KeyMissing`."""
    if needs_key(request):
        raise KeyMissing(KEY_NEEDED)
    if isinstance(request, requests.ShowRequest | requests.JournalPageRequest):
        hidden = replace(request, hides_data=True)
        return cast("Request[R]", hidden)
    return request


def encrypt_call(cipher: Cipher, message: bytes) -> bytes:
    """Encrypt an encoded request."""
    return cipher.encrypt(message, _CALL)


def decrypt_call(cipher: Cipher | None, call: bytes, receiver: str) -> bytes:
    """Return the encoded request. Raises `KeyMissing`, which names `receiver`, or `DecodeError`."""
    try:
        return decrypt(cipher, call, _CALL)
    except KeyMissing as error:
        text = f"the call is encrypted with key {error.key_id}, which {receiver} does not have"
        raise KeyMissing(f"{text}; add that key there and restart it", error.key_id) from None
    except BadCiphertext as error:
        raise DecodeError(f"{receiver} cannot decrypt the call: {error}") from None


def encrypt_reply(cipher: Cipher, message: bytes, call: bytes) -> bytes:
    """Encrypt an encoded reply with the key of its call, so that it fits no other call."""
    return cipher.encrypt(message, _REPLY + call[-_TAG_BYTES:], key_id_of(call))


def decrypt_reply(cipher: Cipher, reply: bytes, call: bytes) -> bytes:
    """Return the encoded reply to a call. Raises `DecodeError`."""
    try:
        return cipher.decrypt(reply, _REPLY + call[-_TAG_BYTES:])
    except (BadCiphertext, KeyMissing) as error:
        raise DecodeError(f"the answer cannot be decrypted: {error}") from None


def check_call(core: Core, request: Request[Any]) -> None:
    """Raise if a primary whose `refuses_data` is set must not execute this request (EN-4)."""
    if core.draining:
        return  # The handler refuses the call, and another replica may be able to take it.
    if not core.encrypts and core.log.format_level >= FormatLevel.ENCRYPTION:
        begin_encryption(core)  # The group has been upgraded during this reign.
    elif not core.encrypts:
        check_without_level(request)
    elif needs_key(request):
        raise KeyMissing(NO_KEY)


def check_without_level(request: Request[Any]) -> None:
    """Refuse new data on an engine that should encrypt, in a group that cannot do so yet."""
    if needs_key(request) and not isinstance(request, _NO_NEW_DATA):
        raise UpgradeRequired(LEVEL_NEEDED)
