"""Framing: split a byte stream between two processes into messages.

    "fz" | version 1 | kind 1 | body length 4 | CRC of the body 4 | CRC of all before 4 | body

The receiver trusts nothing. It rejects a wrong magic byte, another version, an unknown kind or an
excessive length as soon as it sees the field, with a named reason. It allocates no memory for bytes
that have not arrived. Numbers are little-endian.

Without TLS, only TCP's 16-bit checksum protects the stream. The header has its own checksum,
because a receiver that trusted a corrupted length would wait for the rest and swallow later frames.
Messages and calls carry a checksum keyed with their group ID instead of a body CRC, which is 0.

A reply that is longer than one frame is sent as PART frames, followed by a LAST frame.
"""

import struct
from collections.abc import Iterator
from enum import IntEnum, StrEnum
from functools import lru_cache
from zlib import crc32

import msgspec

from fusee.base.limits import WIRE_FRAME_BYTES_MAX, WIRE_PART_BYTES_MAX

MAGIC = b"fz"
VERSION = 1
_START = struct.Struct("<2sBBI")
_FIELDS = struct.Struct("<2sBBII")
HEADER_SIZE = _FIELDS.size + 4


class WireFrameKind(IntEnum):
    """The type of a frame. Numbers are never reused."""

    REQUEST = 1
    PART = 2
    """A piece of a reply, with more to follow."""
    LAST = 3
    """The last or only piece of a reply."""
    HELLO = 4
    """The first frame in each direction of a connection to a replica."""
    MESSAGE = 5
    """A message of the replication protocol, preceded by a checksum."""
    CALL = 6
    """A forwarded call or its reply, preceded by a checksum."""


class WireFrameFault(StrEnum):
    """Why bytes were refused."""

    NOT_A_FRAME = "not a frame"
    OTHER_VERSION = "another version"
    UNKNOWN_KIND = "unknown kind"
    TOO_LARGE = "too large"
    CUT_OFF = "cut off"
    UNEXPECTED_KIND = "unexpected kind"
    DAMAGED = "damaged"
    """A checksum does not match."""
    BAD_BODY = "bad body"
    """The frame is intact, but its body is not a message that is allowed here."""


class BadFrame(Exception):
    """The stream holds an invalid or unexpected frame, and cannot be used any further."""

    def __init__(self, fault: WireFrameFault, text: str = "") -> None:
        super().__init__(f"{fault}: {text}" if text else str(fault))
        self.fault = fault


class WireFrame(msgspec.Struct, frozen=True, gc=False):
    """One frame as received."""

    kind: WireFrameKind
    body: bytes


def encode_frame(kind: WireFrameKind, *parts: bytes | memoryview) -> bytes:
    """Return one frame whose body is the concatenation of `parts`."""
    size_bytes = sum(map(len, parts))
    assert size_bytes <= WIRE_FRAME_BYTES_MAX, f"a frame of {size_bytes} bytes is too large"
    body_crc = 0 if kind in _KEYED else crc32(b"".join(parts))
    return b"".join((_header(kind, size_bytes, body_crc), *parts))


@lru_cache(maxsize=256)  # Most frames are heartbeats and acks, of a few sizes.
def _header(kind: int, size_bytes: int, body_crc: int) -> bytes:
    fields = _FIELDS.pack(MAGIC, VERSION, kind, size_bytes, body_crc)
    return fields + crc32(fields).to_bytes(4, "little")


def encode_parts(body: bytes, part_bytes_max: int = WIRE_PART_BYTES_MAX) -> Iterator[bytes]:
    """Yield the frames of one reply of any length."""
    view = memoryview(body)
    while len(view) > part_bytes_max:
        yield encode_frame(WireFrameKind.PART, view[:part_bytes_max])
        view = view[part_bytes_max:]
    yield encode_frame(WireFrameKind.LAST, view)


class FrameDecoder:
    """An incremental frame parser. It buffers at most one frame plus the data of one `feed`."""

    def __init__(self, body_bytes_max: int = WIRE_FRAME_BYTES_MAX) -> None:
        self.body_bytes_max = body_bytes_max
        self.buffer = bytearray()
        """The bytes received and not yet parsed. Callers must not modify it."""
        self._bad: BadFrame | None = None

    @property
    def is_between_frames(self) -> bool:
        """Whether all received bytes have been returned as frames."""
        return not self.buffer and self._bad is None

    def feed(self, data: bytes) -> None:
        """Add the next bytes of the stream."""
        if self._bad is None:
            self.buffer += data

    def take(self) -> WireFrame | None:
        """Return the next complete frame, or None if more bytes are needed.

        Raises `BadFrame` on invalid input, and on every later call: the next frame boundary is
        unknown.
        """
        if self._bad is not None:
            raise self._bad
        buffer = self.buffer
        if not buffer:
            return None
        if len(buffer) < HEADER_SIZE:
            self._check_header()
            return None
        _, _, number, body_bytes, body_crc = _FIELDS.unpack_from(buffer)
        kind = _KINDS.get(number)
        is_intact = buffer.startswith(_header(number, body_bytes, body_crc))
        if kind is None or body_bytes > self.body_bytes_max or not is_intact:
            self._check_header()
            raise self._give_up(WireFrameFault.DAMAGED)
        end = HEADER_SIZE + body_bytes
        if len(buffer) < end:
            return None
        with memoryview(buffer) as view:
            body = bytes(view[HEADER_SIZE:end])
        if kind not in _KEYED and body_crc != crc32(body):
            raise self._give_up(WireFrameFault.DAMAGED)
        del buffer[:end]
        return WireFrame(kind, body)

    def finish(self) -> None:
        """Signal the end of the stream. Raises `BadFrame` if it ended inside a frame."""
        if self._bad is not None:
            raise self._bad
        if self.buffer:
            raise self._give_up(WireFrameFault.CUT_OFF)

    def _check_header(self) -> None:
        """Raise `BadFrame` if a field is wrong in the part of the header that has arrived."""
        buffer = self.buffer
        if not MAGIC.startswith(bytes(buffer[:2])):
            raise self._give_up(WireFrameFault.NOT_A_FRAME)
        if len(buffer) > 2 and buffer[2] != VERSION:
            raise self._give_up(WireFrameFault.OTHER_VERSION)
        if len(buffer) > 3 and buffer[3] not in _KINDS:
            raise self._give_up(WireFrameFault.UNKNOWN_KIND)
        if len(buffer) >= _START.size and _START.unpack_from(buffer)[3] > self.body_bytes_max:
            raise self._give_up(WireFrameFault.TOO_LARGE)

    def _give_up(self, fault: WireFrameFault) -> BadFrame:
        self._bad = BadFrame(fault)
        self.buffer.clear()
        return self._bad


_KINDS = {int(kind): kind for kind in WireFrameKind}
_KEYED = frozenset((WireFrameKind.MESSAGE, WireFrameKind.CALL))
