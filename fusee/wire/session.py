"""The state machine of one connection to a replica. It takes and returns bytes, and does no I/O.

    caller     start ──Hello──>
    listener            ──────> answer ──Welcome──>  then messages both ways
                                       ──Refused──>  then nothing

Operator commands use the same listener. Once an operator is admitted, the session sets `visitor`
and stops reading, and `fusee.io.net.admin_connection` takes over.

On a connection for calls, the session returns frame bodies unverified. The application's thread
verifies them with `verify_body`, so that large payloads do not delay the node thread.

A frame that is invalid, too large, unexpected or corrupt ends the session with a named fault. The
driver sends `take_output()` and closes the connection once `is_over` is set. The caller reconnects
later, and the protocol resends whatever matters.
"""

from collections.abc import Callable
from collections.abc import Set as AbstractSet
from functools import partial
from hashlib import blake2b

import msgspec

from fusee.base.limits import HELLO_BYTES_MAX, WIRE_FRAME_BYTES_MAX
from fusee.vr.messages import AnyMessage, BadMessage
from fusee.vr.messages import decode as decode_message
from fusee.wire.body import Body, body_decoder
from fusee.wire.frame import BadFrame, FrameDecoder, WireFrameFault, WireFrameKind, encode_frame
from fusee.wire.hello import (
    AdminHello,
    AdminWelcome,
    HandshakeRefusal,
    Hello,
    LocalIdentity,
    Peer,
    Purpose,
    RefusalReason,
    Welcome,
    answer,
    answer_admin,
    check_certificate,
    check_welcome,
    hello_of,
    number_of,
)

CHECKSUM_SIZE = 8
ReceivedMessage = AnyMessage | bytes
"""A decoded protocol message, or the unverified body of a call frame."""


class SessionEnd(msgspec.Struct, frozen=True):
    """Why a session ended. `reason` is a label for metrics, and `text` is for display."""

    reason: WireFrameFault | RefusalReason
    text: str
    is_refused_by_peer: bool = False
    """Whether the peer refused the connection, rather than this replica."""


_KIND_FOR = {Purpose.PROTOCOL: WireFrameKind.MESSAGE, Purpose.CALLS: WireFrameKind.CALL}
_new_checksum = partial(blake2b, digest_size=CHECKSUM_SIZE)
_encode = msgspec.msgpack.Encoder().encode
_decode_hello: Callable[[Body], Hello | AdminHello] = body_decoder(Hello | AdminHello)
_decode_answer: Callable[[Body], Welcome | HandshakeRefusal] = body_decoder(
    Welcome | HandshakeRefusal
)


class Session:
    """One side of a connection, caller or listener. `peer` is set once the handshake succeeds."""

    def __init__(
        self,
        me: LocalIdentity,
        names: AbstractSet[str] | None,
        *,
        wants: int | None = None,
        purpose: Purpose = Purpose.PROTOCOL,
    ) -> None:
        """Create a session that calls the slot `wants`, or that listens if `wants` is None.

        `names` are the subjectAltNames of the peer's certificate, or None without TLS.
        """
        self.peer: Peer | None = None
        self.visitor: AdminHello | None = None
        self.ended: SessionEnd | None = None
        self.me = me
        """The identity that the peer is checked against. The driver updates it in a new epoch."""
        self._names = names
        self._wants = wants
        self._purpose = purpose
        self._decoder = FrameDecoder(HELLO_BYTES_MAX)
        self._output: list[bytes] = []
        if wants is not None:
            self._say(hello_of(me, wants, purpose))

    @property
    def is_over(self) -> bool:
        """Whether the driver should close the connection after it has sent the output."""
        return self.ended is not None

    @property
    def partial_bytes(self) -> int:
        """How many bytes of an incomplete frame have arrived."""
        return len(self._decoder.buffer)

    def may_be(self, number: int) -> bool:
        """Return whether the peer's certificate is valid for `number` in the current table."""
        return check_certificate(self.me, number, self._names) is None

    def take_output(self) -> bytes:
        """Return the bytes to send, and clear the output buffer."""
        output, self._output = b"".join(self._output), []
        return output

    def receive(self, data: bytes) -> list[ReceivedMessage]:
        """Process received bytes, and return the messages that are now complete, in order."""
        if self.ended is not None:
            return []
        heard: list[ReceivedMessage] = []
        self._decoder.feed(data)
        try:
            while (
                self._decoder.buffer
                and self.ended is None
                and self.visitor is None
                and (frame := self._decoder.take()) is not None
            ):
                if self.peer is None:
                    self._on_handshake_frame(frame.kind, frame.body)
                else:
                    heard.append(self._message(frame.kind, frame.body))
        except BadFrame as bad:
            self.ended = SessionEnd(bad.fault, str(bad))
        return heard

    def take_decoder(self) -> FrameDecoder:
        """Return the decoder, with any bytes after an operator's hello, for the next reader."""
        assert self.visitor is not None, "only an operator's connection is handed over"
        self._decoder.body_bytes_max = WIRE_FRAME_BYTES_MAX
        return self._decoder

    def finish(self) -> None:
        """Signal the end of the stream. A partial frame ends the session with a fault."""
        if self.is_over:
            return
        try:
            self._decoder.finish()
        except BadFrame as bad:
            self.ended = SessionEnd(bad.fault, str(bad))

    # ------------------------------------------------------------ the handshake

    def _on_handshake_frame(self, kind: WireFrameKind, body: bytes) -> None:
        if kind is not WireFrameKind.HELLO:
            raise BadFrame(WireFrameFault.UNEXPECTED_KIND, kind.name)
        if self._wants is None:
            self._answer(_decode_hello(body))
        else:
            self._on_answer(self._wants, _decode_answer(body))

    def _answer(self, hello: Hello | AdminHello) -> None:
        if isinstance(hello, AdminHello):
            self._answer_admin(hello)
            return
        said = answer(self.me, hello, self._names)
        self._say(said)
        if isinstance(said, HandshakeRefusal):
            self.ended = SessionEnd(said.reason, said.text)
        else:
            number = number_of(self.me, hello.slot, hello.incarnation, hello.purpose)
            self._admit_peer(
                Peer(number, hello.incarnation, hello.epoch, hello.purpose, hello.readable_level)
            )

    def _answer_admin(self, hello: AdminHello) -> None:
        said = answer_admin(self.me, hello, self._names)
        self._say(said)
        if isinstance(said, HandshakeRefusal):
            self.ended = SessionEnd(said.reason, said.text)
        else:
            self.visitor = hello

    def _on_answer(self, wants: int, said: Welcome | HandshakeRefusal) -> None:
        if isinstance(said, HandshakeRefusal):
            self.ended = SessionEnd(said.reason, said.text, is_refused_by_peer=True)
            return
        refused = check_welcome(self.me, wants, said, self._names, self._purpose)
        if refused is not None:
            self.ended = SessionEnd(refused.reason, refused.text)
        else:
            number = number_of(self.me, said.slot, said.incarnation, self._purpose)
            self._admit_peer(
                Peer(number, said.incarnation, said.epoch, self._purpose, said.readable_level)
            )

    def _admit_peer(self, peer: Peer) -> None:
        self.peer = peer
        self._decoder.body_bytes_max = WIRE_FRAME_BYTES_MAX

    def _say(self, words: Hello | Welcome | AdminWelcome | HandshakeRefusal) -> None:
        self._output.append(encode_frame(WireFrameKind.HELLO, _encode(words)))

    # ------------------------------------------------------------ messages

    def _message(self, kind: WireFrameKind, body: bytes) -> ReceivedMessage:
        assert self.peer is not None
        if kind is not _KIND_FOR[self.peer.purpose]:
            raise BadFrame(WireFrameFault.UNEXPECTED_KIND, kind.name)
        if kind is WireFrameKind.CALL:
            return body
        try:
            return decode_message(verify_body(self.me.group_id, body))
        except BadMessage as error:
            raise BadFrame(WireFrameFault.BAD_BODY, str(error)) from None


def message_frame(group_id: bytes, message: bytes) -> bytes:
    """Return the frame that carries an encoded message within a group."""
    return encode_frame(
        WireFrameKind.MESSAGE, _new_checksum(message, key=group_id).digest(), message
    )


def call_frame(group_id: bytes, said: bytes) -> bytes:
    """Return the frame that carries a forwarded call or its reply."""
    return encode_frame(WireFrameKind.CALL, _new_checksum(said, key=group_id).digest(), said)


def verify_body(group_id: bytes, body: bytes) -> memoryview:
    """Verify a frame body's keyed checksum and return the rest. Raises `BadFrame` on a mismatch."""
    data = memoryview(body)[CHECKSUM_SIZE:]
    if body[:CHECKSUM_SIZE] != _new_checksum(data, key=group_id).digest():
        raise BadFrame(WireFrameFault.DAMAGED)
    return data
