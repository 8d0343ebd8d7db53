"""What opening a log found."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

if TYPE_CHECKING:
    from fusee.io.wal.standalone import StandaloneLog
    from fusee.log.recovery.log_end import LogEnd
    from fusee.log.superblock import Superblock


class RecoveryReport(msgspec.Struct, frozen=True):
    """An open log, and what recovery found."""

    log: StandaloneLog
    superblock: Superblock
    end: LogEnd
    ts_us: int
    """Group time never goes below this."""
    repaired_copies: tuple[int, ...]
    is_new: bool

    @property
    def reports(self) -> tuple[str, ...]:
        """Warnings for the operator. Empty after a normal open."""
        lines: list[str] = []
        if self.end.report:
            lines.append(self.end.report)
        if self.repaired_copies:
            lines.append(
                f"superblock: copies {list(self.repaired_copies)} were damaged or lost; rewritten"
            )
        return tuple(lines)
