"""The default build of a program in another language: a digest of the files that its SDK names.

An executable or an archive may be too large to read at each start. Both usually have a digest of
their contents already: the linker's build ID, and the checksums in the index of a JAR.
"""

import os
import struct
from collections.abc import Iterator, Sequence
from typing import BinaryIO

from fusee.base.checksum import hash128
from fusee.base.limits import MIB
from fusee.io.host.build_digest import (
    SOURCE_BYTES_MAX,
    UnknownBuild,
    build_name,
    check_unchanged,
    digest_of_files,
    files_in,
)

PATHS_MAX = 1_000
READ_BYTES_MAX = 16 * MIB
"""The most that is read of all executables and archives together."""

_CODE = (".class", ".cjs", ".cts", ".js", ".jsx", ".mjs", ".mts", ".ts", ".tsx")
_NOT_APPLICATION = frozenset((".git", ".venv", "node_modules", "venv"))
_HEAD_BYTES = 8192
_ELF, _PT_NOTE = b"\x7fELF\x02\x01", 4
"""The first bytes of a 64-bit, little-endian executable, and the type of a segment of notes."""
_GNU_ID, _GO_ID = (b"GNU", 3), (b"Go", 4)
_ID_BYTES_MIN = {_GNU_ID: 8, _GO_ID: 40}
"""A shorter ID is a constant that a build tool has set, such as "redacted"."""
_ZIP_END = struct.Struct("<4s8xL6x")
"""The last record of an archive without a comment: its signature and the size of the index."""


def program_build(paths: Sequence[str]) -> str | None:
    """Return the digest of some executables, archives and directories, or None."""
    digests: list[bytes] = []
    room = READ_BYTES_MAX
    try:
        for path in paths if len(paths) <= PATHS_MAX else ():
            if not os.path.isdir(path):
                room -= len(data := _summary_of(path, room))
                digests.append(hash128(data))
            elif names := files_in(path, [""], _CODE, _has_own_code):
                digests.append(digest_of_files(path, names))
    except OSError, OverflowError, ValueError, struct.error, UnknownBuild:
        return None
    return build_name(digests) if digests else None


def _has_own_code(folder: str) -> bool:
    return folder.rpartition("/")[2] not in _NOT_APPLICATION


def _summary_of(path: str, room: int) -> bytes:
    """Return a part of a file that changes whenever the file does."""
    if not os.path.isfile(path):
        raise UnknownBuild  # Opening a pipe would block.
    with open(path, "rb") as file:
        size = check_unchanged(file.fileno())
        head = file.read(_HEAD_BYTES)
        if head.startswith(_ELF) and _has_build_id(head):
            return head
        part = _index_bytes(file, size) or (size if size <= SOURCE_BYTES_MAX else 0)
        if not 0 < part <= min(room, size):
            raise UnknownBuild
        file.seek(size - part)
        return file.read(part)


def _index_bytes(file: BinaryIO, size: int) -> int:
    """Return the size of the index at the end of a ZIP archive, or 0 if the file has none."""
    if size < _ZIP_END.size:
        return 0
    file.seek(size - _ZIP_END.size)
    signature, index_bytes = _ZIP_END.unpack(file.read(_ZIP_END.size))
    return int(index_bytes) + _ZIP_END.size if signature == b"PK\x05\x06" else 0


def _has_build_id(head: bytes) -> bool:
    """Return whether the start of an executable has the linker's digest of all of it."""
    sizes = {kind: size for kind, size in _notes(head) if kind in _ID_BYTES_MIN}
    return bool(sizes) and all(size >= _ID_BYTES_MIN[kind] for kind, size in sizes.items())


def _notes(head: bytes) -> Iterator[tuple[tuple[bytes, int], int]]:
    """Yield the owner and the type of each ELF note in `head`, with the size of its value."""
    table, entry_bytes, count = struct.unpack_from("<Q14xHH", head, 32)
    for index in range(count):
        kind, at, size = struct.unpack_from("<L4xQ16xQ", head, table + index * entry_bytes)
        end = at + size
        while kind == _PT_NOTE and at < end <= len(head):
            owner_bytes, value_bytes, note = struct.unpack_from("<3L", head, at)
            yield (head[at + 12 : at + 12 + owner_bytes].rstrip(b"\0"), note), value_bytes
            at += 12 + -(-owner_bytes // 4) * 4 + -(-value_bytes // 4) * 4
