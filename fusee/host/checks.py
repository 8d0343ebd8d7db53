"""Have the program check input with its schemas, where Python would check an annotation."""

from __future__ import annotations

import copy
from collections.abc import Callable
from typing import Any

from msgspec import Raw

from fusee.base.errors import DecodeError
from fusee.host.messages.commands import Answer, AnyCommand
from fusee.host.messages.events import Check
from fusee.host.values import value_of
from fusee.sdk.messages import Signal

Exchange = Callable[[Check], list[AnyCommand]]
"""Sends an event, and returns the program's commands."""


def checked(exchange: Exchange, schema: int, value: Raw) -> Raw:
    """Return the value to store, which is empty for an absent one. Raises `DecodeError`."""
    match exchange(Check(schema, value)):
        case [Answer(error=None) as answer]:
            return answer.value
        case [Answer(error=error)] if error is not None:
            raise DecodeError(error.message)
        case _:
            raise DecodeError("the program has not answered the check of this value")


def checked_signal(exchange: Exchange, name: str, schema: int) -> Signal[Any]:
    """Return a signal whose readers leave a value unread if the schema refuses it (SG-7).

    A replay still gets each recorded signal, because it falls back to `Codec.decode_from`.
    """

    def decode(payload: bytes | memoryview) -> Any:
        raw = Raw(bytes(payload) or b"null")
        value = value_of(raw)
        checked(exchange, schema, raw)
        return value

    signal = Signal[Any](name)
    signal.codec = copy.copy(signal.codec)
    signal.codec.decode, signal.codec.label = decode, "its schema"
    return signal
