"""Prove that an archive can be restored."""

import tempfile
from contextlib import closing
from pathlib import Path

import msgspec

from fusee.archive.errors import ArchiveDamaged, ArchiveNotFound
from fusee.archive.head import Head, RestorePoint
from fusee.archive.progress import Progress, no_progress
from fusee.archive.restore import Restored, restore
lazy from fusee.archive.layout import Archive


class Verified(msgspec.Struct, frozen=True):
    """What a verification has checked."""

    restored: Restored
    bases: int
    read_bytes: int


def verify(
    archive: Archive,
    head: Head,
    *,
    now_us: int,
    scratch: Path | None = None,
    is_complete: bool = True,
    progress: Progress = no_progress,
) -> Verified:
    """Restore the newest point into a temporary directory below `scratch`, and remove it again.

    With `is_complete`, also check every older base and segment. Raises the errors of `restore`.
    """
    with tempfile.TemporaryDirectory(prefix="fusee-verify-", dir=scratch) as place:
        path = Path(place) / "restored"
        restored = restore(archive, head, path, RestorePoint(), now_us=now_us, progress=progress)
    if not is_complete:
        return Verified(restored, 1, restored.read_bytes)
    bases, read_bytes = 1, restored.read_bytes
    for index, base in enumerate(head.bases[:-1]):
        try:
            read_bytes += _check_older(archive, head, index)
            bases += 1
        except ArchiveDamaged:
            if base in archive.require_head().bases:  # Otherwise it has expired meanwhile.
                raise
        progress("older backups", index + 1, len(head.bases) - 1)
    return Verified(restored, bases, read_bytes)


def _check_older(archive: Archive, head: Head, index: int) -> int:
    """Check a base's chunks, and the hash chain up to the next base. Return the bytes read."""
    base, following = head.bases[index : index + 2]
    read_bytes = sum(map(len, archive.read_chunks(base)))
    end = following.gap_after or following.at
    with closing(archive.read_log(base.segment, head.segment, base.at, end)) as log:
        return read_bytes + sum(len(batch.data) for _, batches in log for batch in batches)


def record_verification(archive: Archive, at_us: int) -> None:
    """Write the time of a successful verification into the head, where the engines read it."""

    def change(head: Head | None) -> Head:
        if head is None:
            raise ArchiveNotFound(f"the head of {archive.url} was deleted during the verification")
        return msgspec.structs.replace(head, verified_us=max(head.verified_us, at_us))

    archive.update_head(change)
