"""The hash functions: BLAKE2b with a 128-bit digest for checksums, and hashes of workflow IDs.

A batch's checksum is also its identity on every replica and in every repair. A 32-bit CRC would
collide within the lifetime of a busy group.
"""

from functools import lru_cache
from hashlib import blake2b

HASH_SIZE = 16
NO_HASH = bytes(HASH_SIZE)

# Copying an empty hash is faster than making one.
_new_hash128 = blake2b(digest_size=HASH_SIZE).copy
_new_hash64 = blake2b(digest_size=8).copy


def hash128(*parts: bytes | bytearray | memoryview) -> bytes:
    """Return the 16-byte blake2b of the parts, as if they were joined."""
    digest = _new_hash128()
    for part in parts:
        digest.update(part)
    return digest.digest()


def hash_of_id(workflow_id: str) -> int:
    """Return the hash that is kept for an ID whose runs are deleted: 63 bits, to fit SQLite."""
    return int.from_bytes(_digest_of_id(workflow_id)) >> 1


def shard_of(workflow_id: str, shard_count: int) -> int:
    """Return the shard of a workflow ID: the BLAKE2b-64 of its UTF-8 bytes, modulo the count."""
    return int.from_bytes(_digest_of_id(workflow_id), "little") % shard_count


@lru_cache(maxsize=1)  # A start needs it twice: to look its ID up, and to find its shard.
def _digest_of_id(workflow_id: str) -> bytes:
    digest = _new_hash64()
    digest.update(workflow_id.encode())
    return digest.digest()
