"""How far a replica has come with a copy of the run store or of the log."""

from enum import StrEnum

import msgspec


class CopyPhase(StrEnum):
    """The phases of a copy, in order. The values are on the wire: never rename one."""

    EXPORT = "export"
    """The donor cuts its store into chunks. Their number is known only afterwards."""
    TRANSFER = "transfer"
    BUILD = "build"
    INDEX = "index"
    """SQLite fills the tables for searches. The count only shows that it is working."""
    VERIFY = "verify"
    LOG = "log"
    """The replica fetches the batches that its store lacks. The counts are op numbers."""
    NO_SPACE = "no_space"
    """Any of the phases waits for space on the disk."""


class CopyProgress(msgspec.Struct, frozen=True):
    """The state of a copy. It changes as long as the copy advances."""

    phase: str
    """A `CopyPhase`, or a value that a later release has added."""
    done: int = 0
    total: int = 0
    """0 if it is unknown."""
