"""Have the program check input with its schemas, where Python would check an annotation."""

import copy
from collections.abc import Callable
from typing import Any, cast

from msgspec import Raw

from fusee.base.errors import DecodeError
from fusee.engine.runs.run_state import RunState
from fusee.engine.turns.passed_over import keeps_old_rule
from fusee.host.messages.commands import Answer, AnyCommand
from fusee.host.messages.events import Check
from fusee.sdk.messages import Signal
from fusee.values.codec.payload import Codec
lazy from fusee.host.codecs import RawCodec

Exchange = Callable[[Check], list[AnyCommand]]
"""Sends an event, and returns the program's commands."""


def checked(exchange: Exchange, schema: int, value: Raw, *, passed_over: bool = False) -> Raw:
    """Return the value to store, which is empty for an absent one. Raises `DecodeError`."""
    match exchange(Check(schema, value, passed_over)):
        case [Answer(error=None) as answer]:
            return answer.value
        case [Answer(error=error)] if error is not None:
            raise DecodeError(error.message)
        case _:
            raise DecodeError("the program has not answered the check of this value")


def checked_signal(
    exchange: Exchange, run: RunState, codec: Codec, name: str, schema: int
) -> Signal[Any]:
    """Return a signal whose readers leave a value unread if the schema refuses it (SG-7).

    A replay still gets each recorded signal, because it falls back to `Codec.decode_from`.
    """

    read = codec.decode

    def decode(payload: bytes | memoryview) -> Raw:
        value: Raw = read(payload)
        checked(exchange, schema, value, passed_over=keeps_old_rule(run))
        return value

    signal = Signal[Any](name)
    signal.codec = checking = cast("RawCodec", copy.copy(codec))
    checking.decode, checking.label, checking.has_schema = decode, "its schema", True
    return signal
