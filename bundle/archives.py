"""Writes compressed tar files that say nothing about the builder."""

from __future__ import annotations

import gzip
import io
import tarfile
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

_MODIFIED = 946_684_800
"""The time of every file: 1 January 2000. Some versions of tar warn of the time 0."""


class File(NamedTuple):
    """A regular file. An archive has nothing else, because npm would drop a link."""

    data: bytes
    is_executable: bool = False


def read_folder(folder: Path) -> dict[str, File]:
    """Return the files below a folder, by their relative paths."""
    return {
        str(path.relative_to(folder)): File(path.read_bytes(), bool(path.stat().st_mode & 0o100))
        for path in folder.rglob("*")
        if path.is_file()
    }


def read(path: Path) -> dict[str, File]:
    """Return the files of an archive, by their paths below its top folder."""
    with tarfile.open(path) as archive:
        return {
            member.name.partition("/")[2]: File(stream.read(), bool(member.mode & 0o100))
            for member in archive
            if (stream := archive.extractfile(member))
        }


def write(path: Path, top: str, files: Mapping[str, File]) -> None:
    """Write an archive that has the files in the folder `top`."""
    with (
        gzip.GzipFile(path, "wb", compresslevel=6, mtime=0) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as archive,
    ):
        for name, file in sorted(files.items()):
            member = tarfile.TarInfo(f"{top}/{name}")
            member.size, member.mtime = len(file.data), _MODIFIED
            member.mode = 0o755 if file.is_executable else 0o644
            archive.addfile(member, io.BytesIO(file.data))
