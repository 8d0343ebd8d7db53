"""A step's input, stored as a difference from an earlier input or result of its run (J-11).

    delta = msgpack [position of the base, size of the input, its checksum, pieces, of_result]
    piece = bytes to insert | [offset, length] to copy from the base

The format works on bytes and knows nothing of JSON, so it serves lists, strings and models alike.
Only `Delta` and `apply_delta` are part of the stored format. `diff` may change between releases.
"""

from collections.abc import Callable
from typing import Annotated, Final
from zlib import crc32

import msgspec
from msgspec.structs import astuple

from fusee.base.checksum import hash128
from fusee.base.limits import DELTA_RESULT_BYTES_MIN

Count = Annotated[int, msgspec.Meta(ge=0)]
Piece = bytes | tuple[Count, Count]
Checksum = Callable[[bytes], bytes]

_CRC_BYTES: Final = 4
_ANCHOR_BYTES: Final = 32
"""The length of the samples of an input that `diff` looks for in the base."""
_COPY_BYTES_MIN: Final = 64
"""A shorter match is usually syntax that every item repeats, and not the right place."""
_RADIUS_BYTES_MIN: Final = 4096
_RADIUS_PER_UNMATCHED_BYTE: Final = 32
"""A search widens with the bytes that it may save, which keeps the time of `diff` linear."""
_SEARCHES_MAX: Final = 4096
"""After this many searches, `diff` stores the rest of the input as it is."""


class BadDelta(ValueError):
    """Bytes are not a delta, or a delta does not belong to the base that it was applied to."""


class Delta(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """How to rebuild an input from the input or the result at position `base`."""

    base: int
    size_bytes: Count
    checksum: bytes
    """The `hash128` of the input, or from format level 7 on perhaps its `crc`."""
    pieces: list[Piece]
    of_result: bool = False
    """From format level 7 on."""

    @property
    def inserted(self) -> list[bytes]:
        """The parts of the input that do not come from the base."""
        return [piece for piece in self.pieces if isinstance(piece, bytes)]

    @property
    def copied_bytes(self) -> int:
        """How much of the input comes from the base."""
        count = 0
        for piece in self.pieces:
            if not isinstance(piece, bytes):
                count += piece[1]
        return count


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Delta).decode


def crc(data: bytes) -> bytes:
    """Return a checksum that finds a wrong base in a fraction of the time of `hash128`."""
    return crc32(data).to_bytes(_CRC_BYTES)


def make_delta(base_position: int, base: bytes, data: bytes, checksum: Checksum = hash128) -> Delta:
    """Return the delta that rebuilds `data` from `base`."""
    return Delta(base_position, len(data), checksum(data), diff(base, data))


def make_result_delta(
    position: int, result: bytes, data: bytes, checksum: Checksum
) -> Delta | None:
    """Return the delta that rebuilds `data` from a result that makes up half of it, or None."""
    size = len(result)
    if not DELTA_RESULT_BYTES_MIN <= size <= len(data) <= 2 * size:
        return None
    at = data.find(result[:_COPY_BYTES_MIN], 0, len(data) - size + _COPY_BYTES_MIN)
    if at < 0 or not data.startswith(result, at):
        return None
    pieces: list[Piece] = [data[:at], (0, size), data[at + size :]]
    return Delta(position, len(data), checksum(data), pieces, of_result=True)


def encode_delta(delta: Delta) -> bytes:
    """Return a delta as a `Scheduled` record stores it."""
    # Earlier releases wrote four fields.
    return _encode(delta if delta.of_result else astuple(delta)[:-1])


def decode_delta(stored: bytes) -> Delta:
    """Return the delta that `encode_delta` was given. Raises `BadDelta`."""
    try:
        return _decode(stored)
    except msgspec.MsgspecError as error:
        raise BadDelta(f"it is not a delta: {error}") from None


def apply_delta(delta: Delta, base: bytes, *, verifies: bool = True) -> bytes:
    """Return exactly the input that the delta was made from, or raise `BadDelta`.

    The checksum takes most of the time. Without `verifies`, only the size is checked.
    """
    view = memoryview(base)
    parts = [
        piece if isinstance(piece, bytes) else view[piece[0] : piece[0] + piece[1]]
        for piece in delta.pieces
    ]
    if sum(map(len, parts)) == delta.size_bytes:
        data = b"".join(parts)
        checksum = crc if len(delta.checksum) == _CRC_BYTES else hash128
        if not verifies or checksum(data) == delta.checksum:
            return data
    kind = "result" if delta.of_result else "input"
    raise BadDelta(f"it does not fit its base, the {kind} at position {delta.base}")


def diff(base: bytes, data: bytes) -> list[Piece]:
    """Return pieces that spell `data`, and copy from `base` what the two have in common."""
    prefix = common_prefix(base, 0, data, 0, min(len(base), len(data)))
    suffix = _common_suffix(base, len(base), data, len(data), min(len(base), len(data)) - prefix)
    pieces: list[Piece] = [(0, prefix)] if prefix else []
    done, end = prefix, len(data) - suffix  # The pieces so far spell `data[:done]`.
    expected = prefix  # The place in the base at which the last copy ended.
    skipped = 0
    for _ in range(_SEARCHES_MAX):
        at = done + skipped
        if at + _ANCHOR_BYTES > end:
            break
        found = _find_near(base, data[at : at + _ANCHOR_BYTES], expected, skipped)
        before = after = 0
        if found >= 0:
            before = _common_suffix(base, found, data, at, min(found, skipped))
            after = common_prefix(base, found, data, at, min(len(base) - found, end - at))
        if before + after < _COPY_BYTES_MIN:
            skipped += max(_ANCHOR_BYTES, skipped // 2)
            continue
        if at - before > done:
            pieces.append(data[done : at - before])
        pieces.append((found - before, before + after))
        done, expected, skipped = at + after, found + after, 0
    if done < end:
        pieces.append(data[done:end])
    if suffix:
        pieces.append((len(base) - suffix, suffix))
    return pieces


def _find_near(base: bytes, anchor: bytes, expected: int, unmatched_bytes: int) -> int:
    """Return where the base has the anchor, preferably just after `expected`; -1 for nowhere."""
    radius = max(_RADIUS_BYTES_MIN, _RADIUS_PER_UNMATCHED_BYTE * unmatched_bytes)
    found = base.find(anchor, expected, expected + radius)
    if found < 0:
        found = base.rfind(anchor, max(0, expected - radius), expected + len(anchor))
    return found


def common_prefix(base: bytes, base_start: int, data: bytes, start: int, limit: int) -> int:
    """Return how many bytes are equal from the two offsets on, at most `limit`."""
    view = memoryview(data)
    count, step = 0, _COPY_BYTES_MIN
    if limit > step and base.startswith(view[start : start + limit - step], base_start):
        count = limit - step  # Often only the last argument differs.
    while step := min(step, limit - count):
        if base.startswith(view[start + count : start + count + step], base_start + count):
            count += step
            step *= 2
        else:
            limit = count + step - 1
            step //= 2
    return count


def _common_suffix(base: bytes, base_end: int, data: bytes, end: int, limit: int) -> int:
    """Return how many bytes are equal just before the two offsets, at most `limit`."""
    view = memoryview(data)
    count, step = 0, _COPY_BYTES_MIN
    if limit > step and base.endswith(view[end - limit + step : end], 0, base_end):
        count = limit - step
    while step := min(step, limit - count):
        if base.endswith(view[end - count - step : end - count], 0, base_end - count):
            count += step
            step *= 2
        else:
            limit = count + step - 1
            step //= 2
    return count
