"""Keep a replica's view history in its directory, so that `cluster history` survives a restart.

The file is only for operators. The protocol never reads it, so a file that is missing, damaged or
cannot be written costs a warning and nothing else.
"""

import os
lazy from pathlib import Path

import msgspec

from fusee.base.logging import logger
from fusee.io.disk.durable_files import create_file
from fusee.vr.status import ViewChange

LOGGER = logger("fusee.node")
HISTORY_FILE = "history.json"


class _Content(msgspec.Struct, frozen=True):
    group_id: str
    views: tuple[ViewChange, ...]


class HistoryFile:
    """The history file of one replica. Both methods block on the disk."""

    def __init__(self, directory: Path, group_id: bytes) -> None:
        self._path = directory / HISTORY_FILE
        self._group_id = group_id.hex()

    def load(self) -> tuple[ViewChange, ...]:
        """Return the saved views, the oldest first. The views of another group are ignored."""
        try:
            content = msgspec.json.decode(self._path.read_bytes(), type=_Content)
        except FileNotFoundError:
            return ()
        except (OSError, msgspec.DecodeError, UnicodeDecodeError) as error:
            LOGGER.diagnose(
                "view-history-lost",
                "cannot read %s (%s); this replica starts a new view history",
                self._path,
                error,
            )
            return ()
        return content.views if content.group_id == self._group_id else ()

    def save(self, views: tuple[ViewChange, ...]) -> None:
        """Replace the file atomically."""
        try:
            dir_fd = os.open(self._path.parent, os.O_RDONLY)
            try:
                content = msgspec.json.encode(_Content(self._group_id, views))
                create_file(dir_fd, HISTORY_FILE, [content])
            finally:
                os.close(dir_fd)
        except OSError as error:
            LOGGER.diagnose(
                "view-history-lost",
                "cannot write %s (%s); after a restart this replica will not know its latest view"
                " changes",
                self._path,
                error,
            )
