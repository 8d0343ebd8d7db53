"""The errors of reading and writing an archive."""

from fusee.base.errors import EngineError


class ArchiveError(EngineError):
    """The archive cannot be written or read as requested. The message says what to do."""


class ArchiveUnavailable(ArchiveError):
    """A request to the object store failed. `operation` is "get", "put", "list" or "delete"."""

    def __init__(self, message: str, operation: str = "get") -> None:
        super().__init__(message)
        self.operation = operation


class ArchiveDamaged(ArchiveError):
    """An object is missing, truncated or altered. The message names it."""


class ArchiveNotFound(ArchiveError):
    """The location holds no archive of the requested group."""


class ArchiveForked(ArchiveError):
    """The archive holds batches that this engine's log does not have."""
