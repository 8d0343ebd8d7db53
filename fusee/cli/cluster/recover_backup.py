"""Compare what `fusee cluster recover` or `decide` would keep with the configured backup."""

from __future__ import annotations

import threading
from typing import Any, Final, NamedTuple

from fusee.base.errors import FuseeError
from fusee.cli.backup.location import Location
from fusee.cli.cluster.status_output import time_of
lazy from fusee.archive.head import Position
lazy from fusee.io.wal.read_only import ReadOnlyLog
lazy from fusee.runtime.config import BackupConfig

WAIT_S: Final = 15.0
"""How long a recovery waits for the object store, whose own timeouts add up to minutes."""


class BackupComparison(NamedTuple):
    """Where the backup ends, or why that is unknown."""

    end: Position | None = None
    is_newer: bool = False
    """Whether it has committed batches that the recovered log would lack."""
    error: str = ""

    @property
    def text(self) -> str:
        """The result as a line of the plan."""
        if self.end is None:
            return (
                f"backup: it may be newer than these logs, but cannot be read: {self.error}. Once"
                " it can, compare: fusee backup status"
            )
        if not self.is_newer:
            return f"backup: it ends at {self.end}, and has nothing that this log lacks"
        return (
            f"backup: it is newer than every log given here, and ends at {self.end}. To lose less,"
            " restore it instead: fusee backup restore NEWDIR"
        )

    def document(self) -> dict[str, Any]:
        """Return the result for JSON output."""
        end = self.end
        return {
            "is_newer": None if end is None else self.is_newer,
            "archived_op": None if end is None else end.op,
            "archived_until": time_of(end.ts_us) if end is not None and end.op else None,
            "error": self.error or None,
        }


def compare_with_backup(
    config: BackupConfig, log: ReadOnlyLog, last_op: int, wait_s: float = WAIT_S
) -> BackupComparison:
    """Compare a log up to `last_op` with its group's backup."""
    end = end_of_backup(config, log.superblock.group_id, wait_s)
    if isinstance(end, str):
        return BackupComparison(error=end)
    # A log can be longer and still older, if it ends with batches that the group has discarded.
    return BackupComparison(end, end.op > last_op or log.hash_of(end.op) not in (None, end.hash))


def end_of_backup(config: BackupConfig, group_id: bytes, wait_s: float = WAIT_S) -> Position | str:
    """Return the last batch of a group's backup with its real time, or why it cannot be read."""
    found: list[Position | str] = []
    reader = threading.Thread(
        target=lambda: found.append(_end_of(config, group_id)), name="fusee-backup", daemon=True
    )
    reader.start()
    reader.join(wait_s)
    return found[0] if found else f"the object store has not answered within {wait_s:g} s"


def _end_of(config: BackupConfig, group_id: bytes) -> Position | str:
    try:
        head = Location(config, None).open(group_id).require_head()
    except (FuseeError, OSError) as error:
        return str(error).rstrip(".")
    return head.real(head.end)
