"""Calls that travel to the primary, and what comes back.

    origin ──Call(number, timeout, what)──> primary
           <──────Answer(number, how)──────
           ──Forget(number)──>                       nobody waits for it any more

An answer that is larger than a frame comes in parts, each of which is asked for:

           <──Part(number, some of its bytes)── ; ──More(number)──> ; ... until the last one

A call carries no sender, because its connection has one. The requests are in `fusee.api.requests`.
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from fusee.api.requests import AnyRequest
from fusee.wire.calls import CallReply, CallStruct, Number


class Unread(CallStruct, frozen=True, tag="unread"):
    """What this release cannot read, and why. Never said: see `unread`."""

    text: str


class Call(CallStruct, frozen=True, tag="call"):
    """One call. Its origin waits for `timeout_ms`; None is for as long as it takes."""

    number: Number
    timeout_ms: Annotated[int, Meta(ge=0)] | None
    asked: AnyRequest | Unread


class Forget(CallStruct, frozen=True, tag="forget"):
    """Nobody waits for this call any more."""

    number: Number


class Answer(CallStruct, frozen=True, tag="answer"):
    """The one answer of a call."""

    number: Number
    answered: CallReply | Unread


class Part(CallStruct, frozen=True, tag="part"):
    """Some bytes of an `Answer` that is larger than a frame, in order."""

    number: Number
    data: bytes
    is_last: bool


class More(CallStruct, frozen=True, tag="more"):
    """The next part, please."""

    number: Number


Said = Call | Forget | Answer | Part | More

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Said).decode


class BadCall(Exception):
    """Foreign bytes are no call and no answer."""


def encode(said: Said) -> bytes:
    """Return the bytes of a call or an answer."""
    return _encode(said)


def decode(data: bytes | bytearray | memoryview) -> Said:
    """Return what was said. Raises `BadCall` on foreign bytes."""
    try:
        return _decode(data)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise BadCall(str(error)) from None


class _Asking(CallStruct, frozen=True, tag="call"):
    """A call as far as every release reads it."""

    number: Number


class _Answering(CallStruct, frozen=True, tag="answer"):
    """An answer, likewise."""

    number: Number


_decode_numbered = msgspec.msgpack.Decoder(_Asking | _Answering).decode


def unread(data: bytes | bytearray, error: BadCall) -> Call | Answer | None:
    """Return the call or the answer that these bytes are but for what it says, None for neither.

    Whoever waits is told: the other may be of a later release, and it would be asked or answered
    in the same way again and again.
    """
    try:
        found = _decode_numbered(data)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None
    said = Unread(str(error))
    if isinstance(found, _Answering):
        return Answer(found.number, said)
    return Call(found.number, None, said)
