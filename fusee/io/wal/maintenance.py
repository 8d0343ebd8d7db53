"""Log maintenance off the hot path: preallocate segments, and check free space and the files."""

import errno
from collections.abc import Callable
from functools import partial
from typing import Any
lazy import asyncio

from fusee.base.errors import StorageFull
from fusee.base.limits import MIB, STORAGE_RESERVE_BYTES
from fusee.base.logging import logger
from fusee.io.wal.paced_fill import paced_fill
from fusee.log.device import NotBegun
lazy from fusee.io.host.environment import BackgroundJob, Environment
lazy from fusee.io.wal.log_base import WriteAheadLog
lazy from fusee.log.segment_writer import SegmentPlan

LOGGER = logger("fusee")
SPACE_CHECK_S = 1.0
"""The interval between checks of free space, and between attempts to create a segment."""
FULL_RETRY_S = 10.0
"""The retry interval after a full disk. It is longer, as an attempt may write a whole segment."""
_SPACE_CHECK_NS = int(SPACE_CHECK_S * 1e9)


class LogMaintenance:
    """Maintains one log, on the owner's loop. Does nothing for an in-memory log."""

    def __init__(
        self,
        log: WriteAheadLog[Any] | None,
        loop: asyncio.AbstractEventLoop,
        environment: Environment,
        wake: Callable[[Callable[[], None]], object],
        stop: Callable[[BaseException], None],
        on_space: Callable[[bool], None],
    ) -> None:
        """`on_space` is called after each check, with whether space is low."""
        self._on_space = on_space
        self._log = log
        self._loop = loop
        self._wake = wake
        self._stop = stop
        self._start_long_job = environment.start_long_job
        self._monotonic_ns = environment.clock.monotonic_ns
        self._pacer = environment.pacer
        self._working = self._is_closing = self._is_low = False
        self._job: BackgroundJob | None = None
        self._retry: asyncio.TimerHandle | None = None
        self._space_due_ns = 0
        self._plan_due_ns = 0
        self._space_timer: asyncio.TimerHandle | None = None
        if log is not None:
            log.on_segment_due = lambda: loop.call_soon(self.tick)
            self._check_space()

    def tick(self) -> None:
        """Check free space and start creating the next segment, if either is due."""
        if self._log is None or self._log.failed is not None:
            return
        now_ns = self._monotonic_ns()
        if now_ns >= self._space_due_ns:
            self._check_space()
        trim = self._log.full_trim
        if trim.done < trim.requested and self._log.failed is None:
            self._advance_full_trim()
        if self._log.failed is not None or self._working or now_ns < self._plan_due_ns:
            return
        preparation = self._log.plan_ahead()
        if preparation is None:
            return
        self._working = True
        # Use a new thread: it is needed only every 64 MiB, and must not queue behind steps.
        try:
            self._job = self._start_long_job(lambda: self._make(preparation), "fusee-segment")
        except RuntimeError as error:
            # Retry later. Filling the segment inline would delay a replica's heartbeats.
            self._on_segment_made(preparation, NotBegun(errno.EAGAIN, str(error)))

    def _advance_full_trim(self) -> None:
        assert self._log is not None
        try:
            self._log.advance_full_trim()
        except OSError as error:
            self._log.fail(error)
            self._stop(error)

    def _check_space(self) -> None:
        """Check that the files exist, and report whether space is low."""
        assert self._log is not None
        self._space_due_ns = self._monotonic_ns() + _SPACE_CHECK_NS
        try:
            self._log.check_files_exist()
            is_low = self._log.is_storage_low
        except OSError as error:
            self._log.fail(error)
            self._stop(error)
            return
        if is_low != self._is_low:
            self._is_low = is_low
            self._log_space_change()
        self._on_space(is_low)
        if self._space_timer is not None:
            self._space_timer.cancel()
        # Set a timer: an engine that refuses all work may have no more turns to call this.
        self._space_timer = (
            self._loop.call_later(SPACE_CHECK_S, self._recheck_space) if is_low else None
        )

    def _log_space_change(self) -> None:
        if not self._is_low:
            LOGGER.info("the disk of the data directory has room again")
            return
        LOGGER.diagnose(
            "disk-full",
            "the disk of the data directory has less than %d MiB free, or is out of quota or"
            " inodes, so this process refuses starts if it is standalone or the primary. Free"
            " space on the disk or enlarge it, but delete no file of the data directory",
            STORAGE_RESERVE_BYTES // MIB,
            subject=self._space_due_ns,  # It differs for each shortage.
        )

    def _recheck_space(self) -> None:
        self._space_due_ns = 0
        self.tick()

    def _make(self, preparation: SegmentPlan) -> None:
        assert self._log is not None
        failure: BaseException | None = None
        try:
            fill = partial(paced_fill, due_share=self._due_share, pacer=self._pacer)
            self._log.carry_out(preparation, fill)
        except BaseException as error:
            failure = error
        self._wake(lambda: self._on_segment_made(preparation, failure))

    def _due_share(self) -> float:
        log = self._log
        return 1.0 if log is None or self._is_closing else log.due_share

    def _on_segment_made(self, preparation: SegmentPlan, failure: BaseException | None) -> None:
        log = self._log
        self._working = False
        if log is None:
            return  # The log was closed meanwhile. The next open finds the file.
        if failure is not None:
            again_s = FULL_RETRY_S if isinstance(failure, StorageFull) else SPACE_CHECK_S
            self._plan_due_ns = self._monotonic_ns() + int(again_s * 1e9)
            self._report_failure(failure)
        log.adopt(preparation, failure)
        if log.failed is not None:
            self._stop(log.failed)
        else:
            self._check_space()

    def _report_failure(self, failure: BaseException) -> None:
        """After a temporary failure to create a segment, warn and schedule a retry."""
        if isinstance(failure, NotBegun):
            # Set a timer: an engine whose batch waits for the segment has no more turns.
            self._retry = self._loop.call_later(SPACE_CHECK_S, self._plan_again)
            LOGGER.diagnose(
                "log-segment-delayed", "the next log segment cannot be made yet: %s", failure
            )

    def _plan_again(self) -> None:
        self._plan_due_ns = 0
        self.tick()

    def close(self) -> None:
        """Wait a bounded time for a segment that is being created in the directory."""
        self._is_closing = True
        for timer in (self._space_timer, self._retry):
            if timer is not None:
                timer.cancel()
        if self._job is not None:
            self._job.join(5.0)
        self._log = None
