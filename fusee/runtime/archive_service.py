"""The service that passes an engine's committed batches to its archiver."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
lazy import asyncio

from msgspec.structs import replace

from fusee.api.requests import BackupRequest
from fusee.archive.archiver import ArchivePolicy, Archiver, EngineView
from fusee.archive.buffer import BatchBuffer
from fusee.archive.client_settings import StoreAddress
from fusee.archive.marker import ArchiveMarker
from fusee.archive.objects import check_installed
from fusee.base.durations import seconds
from fusee.base.errors import AcknowledgedDataLost, RunStoreDamaged
from fusee.base.ids import OpNumber
from fusee.base.limits import ARCHIVE_SEGMENT_BYTES, CACHED_BATCHES_MAX, KIB, MIB
from fusee.base.logging import logger
from fusee.base.measurements import ArchiveMeasurements
from fusee.runtime.service import Service
lazy from fusee.api.archive_report import ArchiveReport
lazy from fusee.client.local import Handler
lazy from fusee.io.host.environment import Environment
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.runtime.backends.interface import Backend, Controller
lazy from fusee.runtime.config import BackupConfig
lazy from fusee.runtime.store_sync.feeder import RunStoreService
lazy from fusee.store.location import DatabaseLocation

LOGGER = logger("fusee.backup")
TIMER_S = 1.0
CATCH_UP_S = 0.005
CACHED_READ_BYTES = 4 * MIB
DISK_READ_BYTES = 64 * KIB
"""A standalone engine reads its disk on the application's loop, so it reads little at a time."""
UNREADABLE_S = 30.0
"""A batch that cannot be read for this long counts as lost, and a new base follows it."""
CLOSE_S = 5.0
"""How long closing waits for the last upload."""


def address_of(config: BackupConfig) -> StoreAddress:
    """Return the address of the object store that a configuration names."""
    credentials, ca = (
        None if file is None else Path(file).absolute()
        for file in (config.credentials_file, config.ca_file)
    )
    url = os.fspath(config.url)
    url = url if "://" in url else os.path.abspath(url)
    return StoreAddress(url, config.endpoint, config.region, config.path_style, credentials, ca)


class ArchiveService(Service):
    """Implements `ArchiveSource`. Its own methods run on the application's loop."""

    view: EngineView
    _archiver: Archiver
    _buffer: BatchBuffer
    _group_id: bytes
    _timer: asyncio.TimerHandle

    def __init__(
        self,
        config: BackupConfig,
        backend: Backend,
        controller: Controller,
        store: RunStoreService,
        *,
        loop: asyncio.AbstractEventLoop,
        wake_loop: Wake,
        environment: Environment,
        guarded: Callable[[Callable[[], None]], None],
        is_ours: Callable[[], bool],
    ) -> None:
        check_installed()
        self._node = backend.node
        self._hold = backend.archive_hold
        self._directory = backend.directory
        self._controller = controller
        self._store = store
        self._loop = loop
        self._wake_loop = wake_loop
        self._environment = environment
        self._guarded = guarded
        self._is_ours = is_ours
        self._address = address_of(config)
        self.measurements = ArchiveMeasurements()
        self.error = ""
        """The last error that has not been overcome."""
        self._catch_up: asyncio.TimerHandle | None = None
        self._unreadable: tuple[int, float] | None = None
        """The op that could not be read, and since when."""
        self._behind_us: int | None = None
        """The time of the oldest committed batch that is not archived, as far as it is known."""
        self._sound_s = self._loop.time()
        """When the archiver last had no error."""
        self._progress = 0, self._loop.time()
        """The uploaded bytes, and when they last grew or nothing waited for a segment."""
        self._is_closed = False
        self._config = config

    # ------------------------------------------------------------ Service

    def start(self) -> None:
        config, hold = self._config, self._hold
        state = self._store.feeder.stored.index.state
        self._group_id = state.group_id
        self._buffer = BatchBuffer(state.applied_op)
        hold.bytes_max = config.backlog_bytes
        policy = ArchivePolicy(
            seconds(config.interval), seconds(config.base_interval), seconds(config.retention)
        )
        self._archiver = Archiver(
            self._address,
            state.group_id,
            policy,
            self,
            self._buffer,
            hold,
            self.measurements,
            self._environment,
            None
            if self._directory is None
            else ArchiveMarker(self._directory.path, self._address, state.group_id),
        )
        self._publish_view()
        self._archiver.start()
        self._controller.local.wrap(self._report, BackupRequest)
        self._timer = self._loop.call_later(TIMER_S, self._on_timer)

    def tick(self) -> None:
        """Copy the newly committed batches while the node still has them in memory."""
        if self._is_closed:
            return
        has_led = self.view.leads
        self._publish_view()
        if not self.view.leads:
            return
        if not has_led:
            self._archiver.wake()
        if self._fill() and self._catch_up is None:
            self._catch_up = self._loop.call_later(CATCH_UP_S, self._continue_catch_up)

    def close(self) -> None:
        """Upload the last batches, but wait only `CLOSE_S` for the object store."""
        archiver, clock = self._archiver, self._environment.clock
        self._is_closed = True
        self._timer.cancel()
        if self._catch_up is not None:
            self._catch_up.cancel()
        if not self._is_ours():
            return
        deadline_ns = clock.monotonic_ns() + int(CLOSE_S * 1e9)
        self._publish_view()
        archiver.finish()
        while clock.monotonic_ns() < deadline_ns:
            has_more = self.view.leads and self._fill()
            if archiver.has_ended.wait(0 if has_more else CATCH_UP_S):
                break
        archiver.abort()
        if self.view.leads and self._archived_op() < self.view.committed_op:
            LOGGER.diagnose(
                "backup-behind",
                "the engine closes with batches %d to %d not in the backup; they are uploaded when"
                " it opens again",
                self._archived_op() + 1,
                self.view.committed_op,
            )

    def refresh_head(self) -> None:
        """See `Archiver.refresh_head`."""
        self._archiver.refresh_head()

    # ------------------------------------------------------------ ArchiveSource

    def store(self) -> DatabaseLocation:
        """See `ArchiveSource.store`."""
        return self._store.feeder.stored.place

    def request_batches(self) -> None:
        """See `ArchiveSource.request_batches`."""
        self._wake_loop(self._update)

    # ------------------------------------------------------------ batches

    def _publish_view(self) -> None:
        node = self._node
        leads = self._controller.leads
        # Not `node.now_us()`: on a backup it would move the group's time by the local clock.
        corrections, trusted_us = self._store.feeder.retention.corrections, 0
        if leads:
            with suppress(RunStoreDamaged):
                trusted_us = self._store.feeder.retention.trusted_us()
        now_us = max(node.recent_us, self._environment.clock.wall_us() + corrections.offset_us)
        self.view = EngineView(
            leads, node.committed_op, node.format_level, now_us, corrections, trusted_us
        )

    def _fill(self) -> bool:
        """Add the next batches to the buffer. Return whether more could be added at once."""
        buffer, committed_op = self._buffer, self.view.committed_op
        op = buffer.next_op
        if op > committed_op or op == buffer.lost_op or not buffer.has_room:
            return False
        if op <= self._hold.begin_op():
            self._give_up(op)
            return False
        is_cached = committed_op - op < CACHED_BATCHES_MAX
        try:
            found = self._node.read(
                OpNumber(op), CACHED_READ_BYTES if is_cached else DISK_READ_BYTES
            )
        except OSError, AcknowledgedDataLost:
            found = ()
        if not found:  # A replica reads in the background, and ticks again when it is done.
            self._note_unreadable(op)
            return False
        was_small, self._unreadable = buffer.size_bytes < ARCHIVE_SEGMENT_BYTES, None
        buffer.add(found)
        if was_small and buffer.size_bytes >= ARCHIVE_SEGMENT_BYTES:
            self._archiver.wake()
        return buffer.next_op <= committed_op

    def _note_unreadable(self, op: int) -> None:
        now_s = self._loop.time()
        if self._unreadable is None or self._unreadable[0] != op:
            self._unreadable = op, now_s
        elif now_s - self._unreadable[1] > UNREADABLE_S:
            self._give_up(op)

    def _give_up(self, op: int) -> None:
        """Tell the archiver that the log no longer has a batch (AR-5)."""
        self._buffer.lost_op = op
        self._archiver.wake()

    def _continue_catch_up(self) -> None:
        self._catch_up = None
        self._guarded(self.tick)

    # ------------------------------------------------------------ reporting

    def _on_timer(self) -> None:
        self._timer = self._loop.call_later(TIMER_S, self._on_timer)
        self._update()

    def _update(self) -> None:
        """Tick, which an idle engine does not do by itself, and read the gauges."""
        self._guarded(self.tick)
        measurements, head = self.measurements, self._archiver.head
        measurements.lag_s = self._lag_s() if self.view.leads else None
        if not self.view.leads:
            self._behind_us = None
        measurements.failing_s = self._failing_s()
        if (loss_us := self._archiver.loss_us) is not None:
            measurements.loss_age_s = max(0.0, (self.view.now_us - loss_us) / 1e6)
        self.error = self._archiver.error[0]
        if head is not None:
            measurements.archived_op = head.end.op
            measurements.base_s = head.corrections.real_us(head.bases[-1].begun_us) / 1e6
            measurements.created_s = head.corrections.real_us(head.created_us) / 1e6
            measurements.verified_s = head.verified_us / 1e6
            measurements.gaps = len(head.ranges()) - 1

    def _failing_s(self) -> float:
        """Also count a lack of progress: a store that hangs causes an error only after minutes."""
        archiver, measurements, now_s = (
            self._archiver,
            self.measurements,
            self._loop.time(),
        )
        if not archiver.error[0]:
            self._sound_s = now_s
        # A base may take long, and segments wait for it if the archive is new or has a gap.
        is_due = bool(measurements.lag_s) and not archiver.waits_for_base
        if not is_due or measurements.uploaded_bytes != self._progress[0]:
            self._progress = measurements.uploaded_bytes, now_s
        overdue_s = now_s - self._progress[1] - seconds(self._config.interval)
        return max(now_s - self._sound_s, overdue_s)

    def _archived_op(self) -> int:
        head = self._archiver.head
        return 0 if head is None else head.end.op

    def _lag_s(self) -> float:
        view, archived_op, first = self.view, self._archived_op(), self._buffer.first()
        if archived_op == view.committed_op:
            self._behind_us = None
            return 0.0
        if first is not None and first.op == archived_op + 1:
            self._behind_us = first.ts_us
        elif self._behind_us is None:
            self._behind_us = view.now_us
        return max(0.0, (view.now_us - self._behind_us) / 1e6)

    async def _report(self, answer: Handler, request: BackupRequest) -> ArchiveReport:
        """Complete the answer to a `BackupRequest`, and ask for a base if it wants one."""
        report: ArchiveReport = await answer(request)
        self._update()
        archiver = self._archiver
        if base_since_us := request.base_since_us:
            archiver.request_base(min(base_since_us, self.view.now_us), report.committed_op)
        head, upload, (error, error_us) = archiver.head, archiver.upload, archiver.error
        report = replace(
            report,
            now_us=self.view.now_us,
            group_id=self._group_id,
            url=self._address.url,
            archived_op=self._archived_op(),
            lag_s=self._lag_s(),
            base_percent=None if upload is None else upload.percent,
            error=error,
            error_us=error_us,
        )
        if head is None:
            return report
        base = head.bases[-1]
        return replace(
            report,
            base_op=base.at.op,
            base_us=base.begun_us,
            base_bytes=base.size_bytes,
            created_us=head.corrections.real_us(head.created_us),
            oldest_us=head.corrections.real_us(head.bases[0].begun_us),
        )
