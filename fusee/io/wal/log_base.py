"""What every open log has in common: a device, a superblock, segments made ahead, an end.

A failed write stops the log for ever (S-8): nobody knows what the disk holds, so nothing is
retried and everything later raises `EngineStopped`.
"""

from __future__ import annotations

import errno
from typing import TYPE_CHECKING, Generic, TypeVar

from fusee.base.errors import EngineStopped, StorageFull
from fusee.io.wal.files import is_storage_low, make_segment
from fusee.log.segment_writer import SegmentWriter
from fusee.log.superblock import FILE as SUPERBLOCK

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.log.device import Device, Submitter
    from fusee.log.segment_writer import SegmentPlan
    from fusee.log.superblock import Superblock, SuperblockVersion

W = TypeVar("W", bound=SegmentWriter)


class WriteAheadLog(Generic[W]):
    """An open directory. Belongs to one thread, the owner's, but for `carry_out`."""

    def __init__(
        self, device: Device, submitter: Submitter, writer: W, stored: SuperblockVersion
    ) -> None:
        self._device = device
        self._submitter = submitter
        self._writer = writer
        self._stored = stored
        self._lacks_space = False
        """The last attempt to make a segment found none, whatever the file system says."""
        self.failed: BaseException | None = None
        """What stopped the log for ever."""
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
    def is_storage_low(self) -> bool:
        """Whether starts should be refused for want of space. Asks the file system."""
        return self._lacks_space or is_storage_low(self._device)

    def check_there(self) -> None:
        """Raise OSError where the files that are written to have been removed, or replaced.

        The system lets a process write to such files, and then throws them away.
        """
        for file in (SUPERBLOCK, self._writer.file):
            if self._device.size(file) < 0:
                raise OSError(
                    errno.ENOENT,
                    "the file was removed, or replaced, while an engine wrote to it. What was"
                    " acknowledged since then is lost: bring the directory back from a backup",
                    file,
                )

    def fail(self, cause: BaseException) -> None:
        """Stop the log for ever; the first cause is kept."""
        if self.failed is None:
            self.failed = cause

    def _check_running(self) -> None:
        if self.failed is not None:
            raise EngineStopped(f"the log has stopped: {self.failed}", self.failed)

    def plan_ahead(self, *, is_needed: bool = False) -> SegmentPlan | None:
        """Say how the next segment is to be made, None if there is nothing to do now."""
        self._check_running()
        return self._writer.plan_next(is_needed=is_needed)

    def carry_out(self, preparation: SegmentPlan) -> None:
        """Make the segment. Touches the device only, so it may run on any thread."""
        try:
            make_segment(self._device, preparation)
        except StorageFull:
            self._lacks_space = True
            raise
        self._lacks_space = False

    def adopt(self, preparation: SegmentPlan, error: BaseException | None = None) -> None:
        """Take the segment that `carry_out` made, or learn how that failed."""
        raise NotImplementedError
