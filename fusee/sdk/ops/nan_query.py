"""Answer the hidden query that looks for the text "NaN" in a value for a handler or a wait."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.api.nan_text import find_nan_text
from fusee.record.kinds import OpKind

if TYPE_CHECKING:
    from fusee.record.codec.payload import Codec
    from fusee.sdk.activation import Activation


def answer_nan_query(activation: Activation, receiver: str, payload: bytes) -> bytes:
    """Return the place of the text, or b"". The receiver is a kind, then a name or a position."""
    kind, _, name = receiver.partition(" ")
    plans = [codec.plan for codec in _codecs_of(activation, kind, name) if codec is not None]
    return find_nan_text(plans, payload).encode()


def _codecs_of(activation: Activation, kind: str, name: str) -> list[Codec | None]:
    if kind == "completion":
        return [op.codec] if (op := activation.pending.get(int(name))) is not None else []
    if kind == "query":
        return [activation.queries.input_codec(name)]
    if kind == "update":
        return [activation.updates.input_codec(name)] if activation.updates else []
    if activation.signal_handlers and (handler := activation.signal_handlers.by_name.get(name)):
        return [handler.codec]
    pending = activation.pending.values()
    return [op.codec for op in pending if op.kind is OpKind.WAIT and op.name == name]
