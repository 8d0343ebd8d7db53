"""Write files so that a crash leaves either the old contents or the new ones."""

from __future__ import annotations

import os
import shutil
import tempfile
from pathlib import Path


def read_text(path: Path) -> str:
    """Return the text of a file, or an empty string if it does not exist."""
    return path.read_text() if path.exists() else ""


def write_atomically(path: Path, text: str, mode: int, group: str | None = None) -> None:
    """Replace a file, and flush it and its directory."""
    with tempfile.NamedTemporaryFile("w", dir=path.parent, prefix=".", delete=False) as file:
        file.write(text)
        file.flush()
        os.fchmod(file.fileno(), mode)
        if group is not None:
            shutil.chown(file.name, group=group)
        os.fsync(file.fileno())
    os.replace(file.name, path)
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)
