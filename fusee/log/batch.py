"""The batch: the unit of the log and of replication.

A batch has the same bytes on every replica, and keeps them when a later view inherits it (B-1). Its
identity is `(op, hash)`, never the op alone (B-2).

    header | section table | sections

The batch's hash covers the header, and the header holds the hash of the payload. So the header
alone identifies the batch, and a replica with a damaged payload still knows what to request from
its peers. Padding is never part of a batch.

Format: docs/internals/log.md.
"""

from collections.abc import Iterable, Sequence
from enum import IntEnum, StrEnum
from functools import lru_cache
from hashlib import blake2b
from operator import lt
from struct import Struct
from typing import Any

import msgspec

from fusee.base.checksum import HASH_SIZE
from fusee.base.ids import BatchHash, OpNumber
from fusee.base.limits import FRAME_BYTES_MAX

BATCH_FORMAT = 1
SECTIONS_MAX = 4096
"""The most sections in one batch. Shard counts stay far below it."""

_MAGIC = b"FsBt"
_HEADER = Struct("<4sBBH16sIIQQ16sQQII16s16s")
_UNHASHED = Struct("<4sBBH16sIIQQ16sQQII16s")
_SECTION_COUNT = Struct("<84xI")
"""Reads only that field of a header."""
_TABLE_ROW = Struct("<II")
_TABLE_ROW_SIZE = _TABLE_ROW.size
_pack_row = _TABLE_ROW.pack
_pack_unhashed = _UNHASHED.pack
_NEW_HASH = blake2b(digest_size=HASH_SIZE).copy
"""Return a new hasher. Copying an empty one is cheaper than calling the constructor."""
_HASHED_SIZE = _UNHASHED.size

HEADER_SIZE = _HEADER.size
BATCH_BYTES_MAX = FRAME_BYTES_MAX - 64 * 1024 - FRAME_BYTES_MAX // 64
"""The largest batch that fits in a frame, after the envelope and 8 tag bytes per 512."""

_PAYLOAD_BYTES_MAX = BATCH_BYTES_MAX - HEADER_SIZE

assert HEADER_SIZE == 120
assert _HEADER.size == _HASHED_SIZE + HASH_SIZE == _SECTION_COUNT.size + 2 * HASH_SIZE


class BatchKind(IntEnum):
    """The type of a batch. The engine applies DATA batches, and the protocol applies the others."""

    DATA = 1
    EPOCH = 2
    CHECKPOINT_MARK = 3


DATA = BatchKind.DATA
_KINDS = {int(kind): kind for kind in BatchKind}


class BatchFault(StrEnum):
    """Why bytes are not a valid batch."""

    SHORT = "shorter than a batch header"
    NOT_A_BATCH = "no batch magic"
    OTHER_FORMAT = "batch format not read by this build"
    UNKNOWN_KIND = "unknown batch kind"
    UNKNOWN_FLAGS = "unknown batch flags"
    TOO_LONG = "longer than any batch may be"
    WRONG_LENGTH = "length differs from the header's"
    HEADER_DAMAGED = "header does not match its hash"
    PAYLOAD_DAMAGED = "content does not match the header's hash of it"
    BAD_OP = "op 0 is before the first batch"
    BAD_TABLE = "section table does not fit the content"


class BadBatch(ValueError):
    """The bytes are not a valid batch. `fault` gives the reason."""

    def __init__(self, fault: BatchFault) -> None:
        super().__init__(str(fault))
        self.fault = fault


class BatchHeader(msgspec.Struct, frozen=True, gc=False):
    """The fields of a batch's 120-byte header, in their order on disk, verified by `hash`."""

    kind: int
    group_id: bytes
    epoch: int
    payload_bytes: int
    view: int
    op: int
    prev: bytes
    commit_op: int
    ts_us: int
    group_count: int
    section_count: int
    payload_hash: bytes
    hash: bytes


class Batch(msgspec.Struct, frozen=True, gc=False):
    """One batch. `data` holds its canonical bytes, and the other fields are decoded from them.

    `commit_op` is the primary's commit position when it built the batch. `view` is the view in
    which the batch was first proposed. `group_count` is the number of atomic groups (tickets) in
    it.
    """

    op: OpNumber
    view: int
    epoch: int
    prev: bytes
    hash: BatchHash
    commit_op: int
    ts_us: int
    kind: int
    group_count: int
    group_id: bytes
    data: bytes


def build_batch(
    group_id: bytes,
    epoch: int,
    view: int,
    op: OpNumber,
    prev: bytes,
    commit_op: int,
    ts_us: int,
    sections: Sequence[tuple[int, bytes]],
    kind: int = DATA,
    group_count: int = 0,
) -> Batch:
    """Build a batch from `sections`, which must be in ascending order of shard."""
    if len(sections) == 1:
        shard, content = sections[0]
        payload = _pack_row(shard, len(content)) + content
    else:
        payload = _join_sections(sections)
    assert len(payload) <= _PAYLOAD_BYTES_MAX, "groups are bounded before they are appended"
    digest = _NEW_HASH()
    digest.update(payload)
    unhashed = _pack_unhashed(
        _MAGIC,
        BATCH_FORMAT,
        kind,
        0,
        group_id,
        epoch,
        len(payload),
        view,
        op,
        prev,
        commit_op,
        ts_us,
        group_count,
        len(sections),
        digest.digest(),
    )
    digest = _NEW_HASH()
    digest.update(unhashed)
    hashed: Any = digest.digest()
    data = unhashed + hashed + payload
    return Batch(op, view, epoch, prev, hashed, commit_op, ts_us, kind, group_count, group_id, data)


def mark_sections(content: bytes) -> list[tuple[int, bytes]]:
    """Return the sections of a mark. Below format level 6 it has no content (K-4)."""
    return [(0, content)] if content else []


def _join_sections(sections: Sequence[tuple[int, bytes]]) -> bytes:
    """Return the section table followed by the sections."""
    assert len(sections) <= SECTIONS_MAX
    if not sections:
        return b""
    shards, contents = zip(*sections, strict=True)
    assert all(map(lt, shards, shards[1:])), "shards not ascending"
    return b"".join((*map(_pack_row, shards, map(len, contents)), *contents))


def decode_header(data: bytes | memoryview) -> BatchHeader:
    """Decode and verify a batch's header, without checking the payload. Raises `BadBatch`."""
    if len(data) < HEADER_SIZE:
        raise BadBatch(BatchFault.SHORT)
    magic, batch_format, kind, flags, *rest = _HEADER.unpack_from(data)
    if magic != _MAGIC:
        raise BadBatch(BatchFault.NOT_A_BATCH)
    digest = _NEW_HASH()
    digest.update(data[:_HASHED_SIZE])
    if digest.digest() != rest[-1]:
        raise BadBatch(BatchFault.HEADER_DAMAGED)
    if batch_format != BATCH_FORMAT:
        raise BadBatch(BatchFault.OTHER_FORMAT)
    if kind not in _KINDS:
        raise BadBatch(BatchFault.UNKNOWN_KIND)
    if flags != 0:
        raise BadBatch(BatchFault.UNKNOWN_FLAGS)
    head = BatchHeader(kind, *rest)
    if head.op == 0:
        raise BadBatch(BatchFault.BAD_OP)
    if head.payload_bytes > BATCH_BYTES_MAX - HEADER_SIZE:
        raise BadBatch(BatchFault.TOO_LONG)
    table_bytes = head.section_count * _TABLE_ROW_SIZE
    if head.section_count > SECTIONS_MAX or table_bytes > head.payload_bytes:
        raise BadBatch(BatchFault.BAD_TABLE)
    return head


def decode_batch(data: bytes | memoryview) -> Batch:
    """Return the batch whose canonical bytes are exactly `data`. Raises `BadBatch`."""
    if len(data) > BATCH_BYTES_MAX:
        raise BadBatch(BatchFault.TOO_LONG)
    whole = bytes(data)
    head = decode_header(whole)
    if len(whole) != HEADER_SIZE + head.payload_bytes:
        raise BadBatch(BatchFault.WRONG_LENGTH)
    payload = memoryview(whole)[HEADER_SIZE:]
    if blake2b(payload, digest_size=16).digest() != head.payload_hash:
        raise BadBatch(BatchFault.PAYLOAD_DAMAGED)
    _check_table(payload, head.section_count)
    return Batch(
        OpNumber(head.op),
        head.view,
        head.epoch,
        head.prev,
        BatchHash(head.hash),
        head.commit_op,
        head.ts_us,
        head.kind,
        head.group_count,
        head.group_id,
        whole,
    )


def _check_table(payload: memoryview, section_count: int) -> None:
    """Reject any section table that `build_batch` would not write. The encoding must be unique."""
    numbers = _table_format(section_count).unpack_from(payload)
    shards, sizes = numbers[::2], numbers[1::2]
    is_ascending = all(map(lt, shards, shards[1:]))
    if not is_ascending or section_count * _TABLE_ROW_SIZE + sum(sizes) != len(payload):
        raise BadBatch(BatchFault.BAD_TABLE)


@lru_cache(maxsize=128)
def _table_format(section_count: int) -> Struct:
    """Return the format of a whole section table: shard, size, shard, size and so on."""
    return Struct(f"<{2 * section_count}I")


def sections(batch: Batch) -> list[tuple[int, memoryview]]:
    """Return `(shard, content)` of every section, in ascending order of shard."""
    data = memoryview(batch.data)
    (section_count,) = _SECTION_COUNT.unpack_from(data)
    start = HEADER_SIZE + section_count * _TABLE_ROW_SIZE
    found: list[tuple[int, memoryview]] = []
    for row in range(section_count):
        shard, size = _TABLE_ROW.unpack_from(data, HEADER_SIZE + row * _TABLE_ROW_SIZE)
        found.append((shard, data[start : start + size]))
        start += size
    return found


def shards_and_contents(batches: Iterable[Batch]) -> tuple[list[tuple[int, ...]], list[memoryview]]:
    """Return the shards of each batch, in ascending order, and views of all their sections.

    A batch that is not of kind DATA counts as empty.
    """
    shards: list[tuple[int, ...]] = []
    contents: list[memoryview] = []
    for batch in batches:
        (count,) = _SECTION_COUNT.unpack_from(batch.data) if batch.kind == DATA else (0,)
        table = _table_format(count)
        shards.append(table.unpack_from(batch.data, HEADER_SIZE)[::2])
        if count:
            contents.append(memoryview(batch.data)[HEADER_SIZE + table.size :])
    return shards, contents
