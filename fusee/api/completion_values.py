"""Encode the value or the error with which a client completes an operation."""

from typing import Any

import msgspec

from fusee.base.errors import CompletionFailed, EncodeError
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.values.codec.payload import codec_for, too_large
from fusee.values.failure.encode import encode_failure

_VALUE = "the value of a completion"


def encode_value(value: object) -> bytes:
    """Return the payload of a value whose declared type only the run's code knows.

    Each object is encoded by its own class, so it need not be registered. The keys of dicts are
    sorted, so that a repeated call has the same bytes.
    """
    if value is None:
        return b""
    try:
        payload = msgspec.json.encode(_lowered(value))
    except RecursionError:
        raise EncodeError(f"{_VALUE} refers to itself or is nested too deeply") from None
    if len(payload) > PAYLOAD_BYTES_MAX:
        raise too_large(len(payload), PAYLOAD_BYTES_MAX, _VALUE)
    return payload


def _lowered(value: Any) -> Any:
    """Return a value as lists and dicts of encoded items."""
    cls: Any = value.__class__
    if cls in (list, tuple):
        return [_lowered(item) for item in value]
    if cls in (set, frozenset):
        return sorted((_lowered(item) for item in value), key=msgspec.json.encode)
    if cls is dict:
        return {key: _lowered(value[own]) for key, own in sorted((_key(k), k) for k in value)}
    return msgspec.Raw(codec_for(cls, where=_VALUE).encode(value) or b"null")


def _key(key: object) -> str:
    """Return the key of a dict as the text that JSON needs."""
    mapping: Any = dict
    encoded = codec_for(mapping[type(key), int], where=_VALUE).encode({key: 0})
    return next(iter(msgspec.json.decode(encoded, type=dict[str, Any])))


def encode_error(error: Exception | str) -> bytes:
    """Return the payload of the failure of a completion."""
    given: object = CompletionFailed(error) if isinstance(error, str) else error
    if not isinstance(given, Exception):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"error={error!r}: pass an instance of Exception, or a message")
    return encode_failure(given)
