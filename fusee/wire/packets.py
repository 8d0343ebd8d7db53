"""Encode and decode the byte stream between a server and a worker.

    stream = HELLO frame, packet, packet, ...
    packet = any number of PART frames, then a LAST frame

The joined bodies of a packet's frames are one msgpack array of messages. A sender puts everything
that one iteration of its loop has produced into one packet.
"""

from collections.abc import Callable, Sequence
from typing import Annotated, Any

import msgspec
from msgspec import Meta

from fusee.base.limits import (
    HELLO_BYTES_MAX,
    PACKET_MESSAGES_MAX,
    SERVER_PACKET_BYTES_MAX,
    WIRE_FRAME_BYTES_MAX,
    WIRE_PART_BYTES_MAX,
    WORKER_HELLO_BYTES_MAX,
)
from fusee.wire.body import Body, body_decoder
from fusee.wire.frame import (
    BadFrame,
    FrameDecoder,
    WireFrameFault,
    WireFrameKind,
    encode_frame,
    encode_parts,
)
from fusee.wire.worker_messages import (
    Blocked,
    Message,
    SessionEnd,
    ToServer,
    ToWorker,
    WorkerHello,
    WorkerWelcome,
)

_encode = msgspec.msgpack.Encoder().encode
_decode_to_server = body_decoder(Annotated[list[ToServer], Meta(max_length=PACKET_MESSAGES_MAX)])
_decode_to_worker = body_decoder(list[ToWorker])
_decode_welcome = body_decoder(WorkerWelcome | SessionEnd)
_LAST, _PART = WireFrameKind.LAST, WireFrameKind.PART


def encode_hello(message: WorkerHello | Blocked | WorkerWelcome | SessionEnd) -> bytes:
    """Return the first frame of a stream."""
    return encode_frame(WireFrameKind.HELLO, _encode(message))


def encode_packets(messages: Sequence[Message]) -> bytes:
    """Return the frames for these messages. A large packet has only one message."""
    if len(messages) <= PACKET_MESSAGES_MAX:
        body = _encode(messages)
        if len(body) <= WIRE_PART_BYTES_MAX:
            return encode_frame(_LAST, body)
        if len(messages) == 1:
            return b"".join(encode_parts(body))
        del body
    half = len(messages) // 2
    return encode_packets(messages[:half]) + encode_packets(messages[half:])


class PacketDecoder[H, M]:
    """Parses one direction of a stream. After a `BadFrame`, the stream must be closed."""

    def __init__(
        self,
        decode_hello: Callable[[Body], H],
        decode_packet: Callable[[Body], list[M]],
        hello_bytes_max: int,
        packet_bytes_max: int,
    ) -> None:
        self.packet_bytes_max = packet_bytes_max
        self._decode_hello = decode_hello
        self._decode_packet = decode_packet
        self._frames = FrameDecoder(hello_bytes_max)
        self._parts = bytearray()
        self.feed = self._frames.feed
        """Adds the next bytes of the stream."""

    @property
    def buffered_bytes(self) -> int:
        """How many received bytes have not been returned yet."""
        return len(self._frames.buffer) + len(self._parts)

    def take_hello(self) -> H | None:
        """Return the first message, or None if more bytes are needed. Raises `BadFrame`."""
        frame = self._frames.take()
        if frame is None:
            return None
        if frame.kind is not WireFrameKind.HELLO:
            raise BadFrame(WireFrameFault.UNEXPECTED_KIND, "the first frame must be a hello")
        self._frames.body_bytes_max = WIRE_FRAME_BYTES_MAX
        return self._decode_hello(frame.body)

    def take(self) -> list[M] | None:
        """Return the next packet, or None if more bytes are needed. Raises `BadFrame`."""
        while (frame := self._frames.take()) is not None:
            if frame.kind is _LAST and not self._parts:
                return self._decode_packet(frame.body)
            if frame.kind not in (_LAST, _PART):
                raise BadFrame(WireFrameFault.UNEXPECTED_KIND, "a packet has PART and LAST frames")
            if len(self._parts) + len(frame.body) > self.packet_bytes_max:
                text = f"a packet may have {self.packet_bytes_max:,} bytes"
                raise BadFrame(WireFrameFault.TOO_LARGE, text)
            self._parts += frame.body
            if frame.kind is _LAST:
                body, self._parts = self._parts, bytearray()
                return self._decode_packet(body)
        return None


def worker_decoder() -> PacketDecoder[WorkerWelcome | SessionEnd, ToWorker]:
    """Return the decoder with which a worker or client reads its server."""
    return PacketDecoder(
        _decode_welcome, _decode_to_worker, HELLO_BYTES_MAX, SERVER_PACKET_BYTES_MAX
    )


def server_decoder(decode_hello: Callable[[Body], Any]) -> PacketDecoder[Any, ToServer]:
    """Return the decoder with which a server reads a connection, with a client's size limit."""
    return PacketDecoder(
        decode_hello, _decode_to_server, WORKER_HELLO_BYTES_MAX, WIRE_FRAME_BYTES_MAX
    )
