"""The base class of open logs: the device, the superblock and segment preallocation.

A failed write stops the log permanently, because the disk's content is then unknown (S-8). The
write is not retried, and every later operation raises `EngineStopped`.
"""

import errno
from collections.abc import Callable
from contextlib import suppress

from fusee.base.errors import EngineStopped, StorageFull
from fusee.io.wal.files import is_storage_low, make_segment
from fusee.log.archive_hold import ArchiveHold
from fusee.log.device import Device, NoSpace, NotBegun, Submitter
from fusee.log.full_trim import FullTrim
from fusee.log.segment import Fill, fill
from fusee.log.segment_writer import SegmentPlan, SegmentWriter
from fusee.log.superblock import FILE as SUPERBLOCK
from fusee.log.superblock import Superblock, SuperblockVersion


class WriteAheadLog[W: SegmentWriter]:
    """An open log. Use it on the owner's thread; only `carry_out` may run on another."""

    def __init__(
        self, device: Device, submitter: Submitter, writer: W, stored: SuperblockVersion
    ) -> None:
        self._device = device
        self._submitter = submitter
        self._writer = writer
        self._stored = stored
        self._lacks_space = False
        """Whether the last segment failed for lack of space, whatever the file system reports."""
        self.archive_hold = ArchiveHold()
        self.full_trim = FullTrim()
        self.failed: BaseException | None = None
        """The error that stopped the log, or None."""
        self.on_segment_due: Callable[[], object] = lambda: None
        """Called when a write passes the offset from which `plan_ahead` has a plan."""

    @property
    def superblock(self) -> Superblock:
        """The superblock as it is on disk."""
        return self._stored.superblock

    @property
    def file(self) -> str:
        """The segment that is being written."""
        return self._writer.file

    @property
    def segment(self) -> int:
        """The number of that segment."""
        return self._writer.header.number

    @property
    def is_storage_low(self) -> bool:
        """Whether new starts should be refused for lack of space. Queries the file system."""
        return self._lacks_space or is_storage_low(self._device)

    def check_files_exist(self) -> None:
        """Raise OSError if the superblock or the current segment was removed or replaced.

        Writes to a removed file succeed, but the system discards the file when it is closed.
        """
        for file in (SUPERBLOCK, self._writer.file):
            if self._device.size(file) < 0:
                text = "the file was removed, or replaced, while an engine wrote to it"
                raise OSError(errno.ENOENT, f"{text}. {self._advice_without(file)}", file)

    def _advice_without(self, file: str) -> str:
        if len(self.superblock.members) <= 1:
            return (
                "Work that was acknowledged since then is lost: restore the directory from a backup"
            )
        if file == SUPERBLOCK:
            return (
                "The other replicas have the data. Start this one on an empty directory, and run"
                " `fusee cluster replace`"
            )
        return (
            "The other replicas have the data. Move any file of that name out of the directory, and"
            " start this replica again: it rebuilds its log"
        )

    def fail(self, cause: BaseException) -> None:
        """Stop the log permanently. Only the first cause is kept."""
        if self.failed is None:
            self.failed = cause

    def _check_running(self) -> None:
        if self.failed is not None:
            raise EngineStopped(f"the log has stopped: {self.failed}", self.failed)

    def plan_ahead(self, *, is_needed: bool = False) -> SegmentPlan | None:
        """Return the plan for the next segment, or None if none is due."""
        self._check_running()
        return self._writer.plan_next(is_needed=is_needed)

    @property
    def due_share(self) -> float:
        """The share of the next segment that should be filled by now. Any thread may read it."""
        return self._writer.due_share

    def carry_out(self, preparation: SegmentPlan, fill: Fill = fill) -> None:
        """Create the planned segment. This uses only the device, so it may run on any thread."""
        try:
            make_segment(self._device, preparation, fill)
        except StorageFull:
            self._lacks_space = True
            raise
        self._lacks_space = False

    def advance_full_trim(self) -> None:
        """Take the next step of a pending full trim (S-26). Raises OSError, which ends the log.

        The frames and the checkpoints that move the log's base must come from the caller.
        """
        trim, writer = self.full_trim, self._writer
        if trim.begun < (requested := trim.requested):
            trim.begun = requested
            writer.avoid_old_frames()
        writer.end_old_segment()
        if self.superblock.base.segment < writer.fresh_from or writer.is_preparing:
            return
        # One file at a time, because each waits for the disk, which delays heartbeats.
        match writer.spares:
            case [kept, other, *_]:
                self._device.rename(other, kept)
                writer.note_emptied(other, is_gone=True)
                writer.note_emptied(kept, is_gone=False)
            case [last] if self._device.size(last) > 0:
                with suppress(NoSpace, NotBegun):
                    self._device.create(last, ())
                    writer.note_emptied(last, is_gone=False)
            case _:
                writer.fresh_from, trim.done = 0, trim.begun

    def adopt(self, preparation: SegmentPlan, error: BaseException | None = None) -> None:
        """Accept the segment that `carry_out` created, or handle its error."""
        raise NotImplementedError
