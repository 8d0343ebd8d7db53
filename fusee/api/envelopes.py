"""The messages with which a replica forwards a call to the primary and receives the answer.

    origin ──Call(number, timeout, request)──> primary
           <──────Answer(number, reply)───────
           ──Forget(number)──>                         the origin has stopped waiting

An answer that is larger than a frame is sent in parts, and the origin asks for each next part:

           <──Part(number, bytes)── ; ──More(number)──> ; ... until the last part

A call does not name its sender, because the connection identifies it. The requests are in
`fusee.api.requests`.
"""

from typing import Annotated

import msgspec
from msgspec import Meta

from fusee.api.requests import AnyRequest
from fusee.wire.calls import CallReply, CallStruct, Number


class Unread(CallStruct, frozen=True, tag="unread"):
    """Stands in for a request or reply that this release cannot decode. It is never sent."""

    text: str


class Call(CallStruct, frozen=True, tag="call"):
    """A forwarded request. Its origin waits for `timeout_ms`, or without limit if that is None."""

    number: Number
    timeout_ms: Annotated[int, Meta(ge=0)] | None
    asked: AnyRequest | Unread


class Forget(CallStruct, frozen=True, tag="forget"):
    """Tells the primary that the origin has stopped waiting for a call."""

    number: Number


class Answer(CallStruct, frozen=True, tag="answer"):
    """The reply to the call with the same number."""

    number: Number
    answered: CallReply | Unread


class Part(CallStruct, frozen=True, tag="part"):
    """The next bytes of an encoded `Answer` that is larger than a frame."""

    number: Number
    data: bytes
    is_last: bool


class More(CallStruct, frozen=True, tag="more"):
    """Asks for the next `Part` of an answer."""

    number: Number


Envelope = Call | Forget | Answer | Part | More

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Envelope).decode


class BadCall(Exception):
    """The received bytes are not a valid envelope."""


def encode(envelope: Envelope) -> bytes:
    """Encode an envelope."""
    return _encode(envelope)


def decode(data: bytes | bytearray | memoryview) -> Envelope:
    """Decode an envelope. Raises `BadCall` if the bytes are not one."""
    try:
        return _decode(data)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise BadCall(str(error)) from None


class _CallHeader(CallStruct, frozen=True, tag="call"):
    """The start of a `Call`, which every release can decode."""

    number: Number


class _AnswerHeader(CallStruct, frozen=True, tag="answer"):
    """The start of an `Answer`, which every release can decode."""

    number: Number


_decode_numbered = msgspec.msgpack.Decoder(_CallHeader | _AnswerHeader).decode


def unread(data: bytes | bytearray, error: BadCall) -> Call | Answer | None:
    """Return an undecodable call or answer with `Unread` as its body; None if it has no number.

    The peer may run a later release. Failing just this call keeps it from being retried in vain,
    and leaves the connection to the other calls (CA-9).
    """
    try:
        found = _decode_numbered(data)
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        return None
    envelope = Unread(str(error))
    if isinstance(found, _AnswerHeader):
        return Answer(found.number, envelope)
    return Call(found.number, None, envelope)
