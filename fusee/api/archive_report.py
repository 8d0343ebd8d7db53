"""The primary's answer to a question about its backup."""

import msgspec


class ArchiveReport(msgspec.Struct, frozen=True):
    """How far the primary has archived its log.

    Times are microseconds of group time, except `created_us` and `oldest_us`. Those are real times,
    because their reader compares them with its own clock (TM-4).
    """

    now_us: int
    committed_op: int
    is_paused: bool
    """Whether the engine was restored from a backup and has not been resumed."""
    group_id: bytes = b""
    url: str = ""
    """The location of the archive. Empty if the primary has no backup configured."""
    archived_op: int = 0
    lag_s: float = 0.0
    """The age of the oldest committed batch that is not in the archive."""
    base_op: int = 0
    base_us: int = 0
    """When the newest base was begun, or 0 if there is none."""
    base_bytes: int = 0
    base_percent: int | None = None
    """The progress of the base that is being uploaded, if there is one."""
    error: str = ""
    """The error of the last attempt to archive, if it failed."""
    error_us: int = 0
    created_us: int = 0
    """When the archive's first base was begun, or 0 if there is none."""
    oldest_us: int = 0
    """No earlier state can be restored. It is 0 until the primary has read the archive's head."""
