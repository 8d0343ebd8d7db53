"""Find out, while a replica runs, whether its next open would accept its log (H-13).

The scrubber repairs batches by appending copies. An open also depends on the segment files, their
headers and every frame since the base, and a running replica can repair none of those. So it
repeats the checks of an open, with the open's own code, in small steps on the node's thread.
"""

import errno
from collections.abc import Callable, Iterator
from typing import Final

from fusee.base.errors import DirectoryRefused
from fusee.base.limits import KIB
from fusee.base.logging import logger
from fusee.log import superblock as sb
from fusee.log.recovery.replica_scan import ReplicaScan
from fusee.log.recovery.standalone_scan import require_header, segment_numbers
from fusee.log.segment import segment_name
lazy from fusee.io.wal.replica import DurableLog, ReplicaLog
lazy from fusee.log.device import Device

LOGGER = logger("fusee.node")
SECOND_NS: Final = 1_000_000_000
PIECE_BYTES: Final = 128 * KIB
HURRIED_PIECES: Final = 4
"""How many pieces a tick reads while a result is awaited. Otherwise it is one each second."""
FILE_INTERVAL_NS: Final = 2 * SECOND_NS
PASS_INTERVAL_NS: Final = 10 * SECOND_NS
FAILED_INTERVAL_NS: Final = 600 * SECOND_NS
"""The pause after the frames have failed, because a search across damage can read megabytes."""
_TEMPORARY: Final = errno.EMFILE, errno.ENFILE, errno.ENOMEM


class _Trimmed(Exception):
    """The log was trimmed during a pass, so that the pass proves nothing."""


class _Check:
    """Repeats passes in steps. Two failures in a row are a fault, because a read can fail once."""

    def __init__(
        self,
        begin: Callable[[], Iterator[None]],
        step_ns: int,
        pause_ns: int,
        fault_pause_ns: int,
        now_ns: int,
    ) -> None:
        self.fault = ""
        self.is_awaited = False
        """Whether the disk has changed since the last result, so that the pass hurries."""
        self._begin = begin
        self._steps = begin()
        self._step_ns, self._pause_ns, self._fault_pause_ns = step_ns, pause_ns, fault_pause_ns
        self._due_ns = now_ns + pause_ns
        self._has_failed = False

    def restart(self) -> None:
        """Begin a new pass at once."""
        self.is_awaited, self._has_failed, self._due_ns = True, False, 0
        self._steps = self._begin()

    def clear(self) -> None:
        """Forget a fault or a doubt, because the log no longer has the segments concerned."""
        self.fault, self.is_awaited = "", False

    @property
    def hurries(self) -> bool:
        """Whether each tick takes a step."""
        return self.is_awaited or self._has_failed

    def tick(self, now_ns: int) -> None:
        """Take the next step, if it is due."""
        if now_ns < self._due_ns:
            return
        try:
            next(self._steps)
        except StopIteration:
            self._end("", now_ns + self._pause_ns)
        except Exception as error:  # Whatever it is, the same error would end an open.
            is_temporary = isinstance(error, OSError) and error.errno in _TEMPORARY
            if is_temporary or isinstance(error, _Trimmed):
                self._steps, self._due_ns = self._begin(), now_ns + self._step_ns
            elif self._has_failed or self.fault:
                # The first sentence says what is wrong. The others are advice for a closed log.
                self._end(str(error).split(". ")[0] or repr(error), now_ns + self._fault_pause_ns)
            else:
                self._steps, self._has_failed = self._begin(), True
        else:
            self._due_ns = now_ns + (0 if self.hurries else self._step_ns)

    def _end(self, fault: str, due_ns: int) -> None:
        self.fault, self._due_ns = fault, due_ns
        self.is_awaited = self._has_failed = False
        self._steps = self._begin()


class TrialOpen:
    """Checks the files and the frames of an open log in turn, without end."""

    def __init__(self, log: ReplicaLog, device: Device, now_ns: int) -> None:
        self.copies_repaired = 0
        """How many copies of the superblock were rewritten (H-14)."""
        self._log = log
        self._device = device
        every_ns = FILE_INTERVAL_NS
        self._files = _Check(self._check_files, every_ns, every_ns, every_ns, now_ns)
        self._frames = _Check(
            self._check_frames, SECOND_NS, PASS_INTERVAL_NS, FAILED_INTERVAL_NS, now_ns
        )
        self._rewritten = log.rewritten
        self._suspect_segment = 0
        """The damage behind the last repair or fault of the frames is in no later segment."""

    @property
    def fault(self) -> str:
        """Why the next open would rebuild or refuse the log, or "" if nothing is known."""
        return self._files.fault or self._frames.fault

    @property
    def is_unconfirmed(self) -> bool:
        """Whether a batch was repaired, and the log has not been checked since."""
        is_awaited = self._files.is_awaited or self._frames.is_awaited
        return is_awaited or self._rewritten != self._log.rewritten

    def tick(self, now_ns: int) -> None:
        """Take the steps that are due."""
        log, frames = self._log, self._frames
        if self._rewritten != log.rewritten:
            self._rewritten, self._suspect_segment = log.rewritten, log.segment
            self._files.restart()
            frames.restart()
            return  # More repairs may follow at once.
        if not (frames.fault or frames.is_awaited):
            self._suspect_segment = log.segment
        elif log.superblock.base.segment > self._suspect_segment:
            frames.clear()  # So a log that grows faster than it is read gets a result too.
        self._files.tick(now_ns)
        frames.tick(now_ns)

    def _check_files(self) -> Iterator[None]:
        log, device = self._log, self._device
        device.reopen(sb.FILE)
        counts: list[tuple[int, int]] = []
        log.repair_superblock(lambda bad, good: counts.append((bad, good)))
        while not counts:
            yield
        bad, good = counts[0]
        if good < sb.WRITE_QUORUM:
            raise DirectoryRefused(f"superblock: only {good} copies read back as written")
        if repaired := max(0, bad + good - sb.COPY_COUNT):
            self.copies_repaired += repaired
            LOGGER.diagnose(
                "damaged-log", "damaged copies of the superblock were rewritten; check the disk"
            )
        for number in segment_numbers(device.files(), log.superblock):
            yield
            if number >= log.superblock.base.segment:
                device.reopen(segment_name(number))
                require_header(device.read, number, log.superblock)

    def _check_frames(self) -> Iterator[None]:
        log = self._log
        taken: list[DurableLog] = []
        log.describe(taken.append)
        while not taken:
            yield
        superblock, headers, head = taken[0]
        scan = ReplicaScan(self._device.read, (), superblock, headers, PIECE_BYTES)
        try:
            end = None
            while end is None:
                if scan.current.number < log.superblock.base.segment:
                    raise _Trimmed
                end = scan.advance(PIECE_BYTES * (HURRIED_PIECES if self._frames.hurries else 1))
                if end is None:
                    yield
            if end.is_certain and end.op < head.op:
                raise DirectoryRefused(f"the log on disk ends at op {end.op}, not at {head.op}")
            if len(superblock.members) == 1 and scan.content.log.damaged:
                raise DirectoryRefused(f"op {min(scan.content.log.damaged)}: the batch is damaged")
        except DirectoryRefused:
            if log.superblock.base != superblock.base:
                raise _Trimmed from None
            raise
