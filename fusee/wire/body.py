"""Decode and validate the untrusted msgpack body of a frame."""

from collections.abc import Callable
from typing import Any

import msgspec

from fusee.wire.frame import BadFrame, WireFrameFault

Body = bytes | bytearray | memoryview
_FOREIGN = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError)
"""The exceptions that msgspec raises for bytes that do not match the type."""


def body_decoder(kind: Any) -> Callable[[Body], Any]:
    """Return a decoder for bodies of type `kind`. It raises `BadFrame` on invalid bytes."""
    decode = msgspec.msgpack.Decoder(kind).decode

    def checked(body: Body) -> Any:
        try:
            return decode(body)
        except _FOREIGN as error:
            raise BadFrame(WireFrameFault.BAD_BODY, str(error)) from None

    return checked
