"""How much space a run store takes, and how much a compaction needs."""

import msgspec

from fusee.base.limits import MIB, STORAGE_RESERVE_BYTES


class StoreUsage(msgspec.Struct, frozen=True, omit_defaults=True):
    """The size of a run store. Commands receive it, so fields are only appended."""

    size_bytes: int
    """The database file and its WAL."""
    used_bytes: int
    """The pages that hold data, even if they are partly empty."""
    disk_free_bytes: int
    is_compacting: bool = False

    @property
    def free_bytes(self) -> int:
        """About the least that a compaction returns: the empty pages and the WAL."""
        return max(0, self.size_bytes - self.used_bytes)

    @property
    def lack_of_room(self) -> str:
        """Why a compaction cannot begin, or "" if the disk has room for it (RS-52)."""
        # A copy, the same pages in the WAL with a header each, and the log's reserve.
        needed_bytes = 2 * self.used_bytes + self.used_bytes // 100 + STORAGE_RESERVE_BYTES
        if self.disk_free_bytes >= needed_bytes:
            return ""
        return (
            f"a compaction needs {needed_bytes // MIB + 1:,} MiB of free space, and the disk has"
            f" {self.disk_free_bytes // MIB:,} MiB. Delete more finished runs, or enlarge the disk"
        )
