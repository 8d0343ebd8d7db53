"""Keep the part of a log that is not archived yet, up to a bound (AR-4)."""

from collections.abc import Callable

from fusee.base.limits import STORAGE_RESERVE_BYTES


class ArchiveHold:
    """What the archive needs of one log. The archiver sets `op`, and the log's thread reads it."""

    __slots__ = ("begin_op", "bytes_max", "op")

    def __init__(self, bytes_max: int = 0) -> None:
        self.op = 0
        """The last batch that is known to be in the archive."""
        self.bytes_max = bytes_max
        """The most log that is kept for the archive. 0 if there is no archive."""
        self.begin_op: Callable[[], int] = lambda: 0
        """Returns the batch after which the log can be read. The log sets it."""

    def allowance_bytes(self, length_bytes: int, free_bytes: int) -> int:
        """Return how much of the newest log may be kept for the archive now.

        The log takes at most half of the space that it could use. An outage of the object store
        must not fill the disk, because that would stop commits.
        """
        usable_bytes = length_bytes + free_bytes - STORAGE_RESERVE_BYTES
        return max(0, min(self.bytes_max, usable_bytes // 2))
