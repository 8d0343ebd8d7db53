"""The service that keeps the `Measurements` of an engine up to date.

It runs only in an engine that has a health endpoint. It counts committed work with each tick, and
has one timer for what must also be measured while the engine idles: the lag of the event loop, the
held and retrying runs, the failing schedules, the free space and a server's workers.
"""

import asyncio
import os
import shutil
import sqlite3
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from functools import partial
from itertools import islice
lazy from pathlib import Path

from fusee.admin.status.schedules import failing_schedules
from fusee.base.errors import FuseeError
from fusee.base.logging import logger
from fusee.base.measurements import (
    ATTEMPT_RANGES,
    LIMIT_LABELS_MAX,
    DiskUsage,
    LimitUsage,
    Measurements,
    PoolUsage,
)
from fusee.engine.commands.limits import permits_of
from fusee.engine.encryption.policy import has_marker
from fusee.engine.meter import Meter
from fusee.engine.reports.list_types import NO_CODE, ListRequest
from fusee.io.host.background import StillWorking
from fusee.log.batch import BatchKind, sections
from fusee.log.segment import segment_number, spare_number
from fusee.record.group import decode_section
from fusee.runtime.backends.interface import Backend, WorkerHost
from fusee.runtime.service import Service
lazy from fusee.engine.core import Core
lazy from fusee.engine.steps.permits import LimitInfo
lazy from fusee.io.host.environment import Environment
lazy from fusee.runtime.store_sync.feeder import RunStoreService

TIMER_S = 0.25
DISK_EVERY_S = 10.0
HELD_PAUSE_S_MIN, RETRYING_PAUSE_S_MIN, COUNT_PAUSE_S_MAX = 1.0, 5.0, 60.0
COUNT_PAUSE_FACTOR = 20
"""A count may read every open run. The pause after it is this many times as long."""
_WITHOUT_CODE = ListRequest(f"held = '{NO_CODE}' GROUP BY workflow")


def _usage_of(info: LimitInfo) -> LimitUsage:
    if info.per_s is None:
        return LimitUsage(info.size, None, info.in_use, info.waiting, info.granted, info.waited_s)
    return LimitUsage(None, info.size / info.per_s, None, info.waiting, info.granted, info.waited_s)


class _PacedCount:
    """Repeats a count of runs in a task, with pauses that bound its share of the time."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        count: Callable[[], Awaitable[None]],
        pause_s_min: float,
    ) -> None:
        self.task: asyncio.Task[None] | None = None
        self._loop, self._count, self._pause_s_min = loop, count, pause_s_min
        self._due_s = 0.0

    def start_if(self, may_differ: Callable[[], bool]) -> None:
        """Start a count if the pause is over and its result may have changed."""
        if self.task is None and self._loop.time() >= self._due_s and may_differ():
            self.task = self._loop.create_task(self._run(), name="fusee-count-runs")

    async def _run(self) -> None:
        began_s = self._loop.time()
        try:
            await self._count()
        except FuseeError, RuntimeError, sqlite3.Error, StillWorking:
            pass  # The store is busy, unreadable or closed, or there is no thread: try again later.
        finally:
            now_s = self._loop.time()
            pause_s = max(COUNT_PAUSE_FACTOR * (now_s - began_s), self._pause_s_min)
            self._due_s, self.task = now_s + min(pause_s, COUNT_PAUSE_S_MAX), None


class MetricsService(Service):
    """Connects the parts of an engine to one `Measurements`, and samples the rest."""

    _timer: asyncio.TimerHandle

    def __init__(
        self,
        core: Core,
        backend: Backend,
        store: RunStoreService | None,
        *,
        loop: asyncio.AbstractEventLoop,
        environment: Environment,
        workflows: Iterable[str],
        check_space: Callable[[], None],
        pool_usage: Callable[[], dict[str, PoolUsage]],
        count_active_steps: Callable[[], int],
    ) -> None:
        self._core = core
        self._backend = backend
        self._store = store
        self._loop = loop
        self._environment = environment
        self._check_space = check_space
        self._pool_usage = pool_usage
        self._count_active_steps = count_active_steps
        self.measurements = Measurements(workflows)
        self._meter = Meter(self.measurements, core.gate, environment.clock.monotonic_ns)
        self._sampled_op = core.log.committed_op
        self._disk_due_s = 0.0
        self._is_reading_disk = False
        self._held = _PacedCount(loop, self._update_held, HELD_PAUSE_S_MIN)
        self._retrying = _PacedCount(loop, self._update_retrying, RETRYING_PAUSE_S_MIN)
        self._retrying_counted_at: object = None
        self._schedules = _PacedCount(loop, self._update_schedules, RETRYING_PAUSE_S_MIN)
        self._schedules_read_at: tuple[int, int] | None = None
        self._held_counted_at: tuple[int, int, int] | None = None
        """The reign, the number of holds and the commit when held runs were last counted."""
        self._server = backend if isinstance(backend, WorkerHost) else None
        self._counted_code = self._worker_code()
        """The code of a server's workers at that count. A parked run is held once it is gone."""

    def start(self) -> None:
        self._core.measure(self._meter)
        self._backend.measure(self.measurements)
        if self._backend.device is not None:
            self.measurements.calibrated_write_s = self._backend.device.flush_ns / 1e9
        if (cipher := self._core.table.codec.cipher) is not None:
            self.measurements.key_ids = cipher.key_ids
        self._set_timer()

    def tick(self) -> None:
        """Count what has committed, and read the gauges."""
        core, measurements = self._core, self.measurements
        self._meter.count_committed()
        measurements.applied_op = core.table.index.applied_op
        measurements.is_encrypted = has_marker(core)
        measurements.pools = self._pool_usage()
        measurements.active_steps = self._count_active_steps()
        measurements.diagnostics = {one.code: one.count for one in core.diagnostics.tallies()}
        guard = core.crash_guard
        measurements.stall_suspects = 0 if guard is None else guard.stall_suspects
        measurements.deadlocks = () if core.queues is None else tuple(core.queues.deadlocks())
        measurements.has_left_calls = core.has_left_calls
        if core.gate.shut:  # Only the primary knows these (MX-2).
            measurements.open_runs = measurements.pending_timers = measurements.held_runs = None
            measurements.limits, measurements.retrying_runs = {}, None
            measurements.queues, measurements.failing_schedules = {}, ()
            return
        # A worker knows only the runs in its memory. Its server counts them all.
        measurements.open_runs = core.table.open_count if core.shards is None else None
        measurements.pending_timers = len(core.timers)
        limits = permits_of(core).describe()
        measurements.limits = {info.name: _usage_of(info) for info in limits[:LIMIT_LABELS_MAX]}
        if limits[LIMIT_LABELS_MAX:]:
            self._warn_of_labels("limit")
        if core.queues is not None:
            queues = core.queues.usage()
            measurements.queues = dict(islice(queues.items(), LIMIT_LABELS_MAX))
            if len(queues) > LIMIT_LABELS_MAX:
                self._warn_of_labels("queue")
        self._sample_batch()

    def _warn_of_labels(self, label: str) -> None:
        logger("fusee").diagnose(
            "too-many-metrics",
            "only %d %ss are measured, and the others have no metrics or alerts. Use keys"
            " instead of many names; `fusee %s list` shows them all",
            LIMIT_LABELS_MAX,
            label,
            label,
            subject=label,
        )

    def close(self) -> None:
        self._timer.cancel()
        self.tick()
        for task in self._tasks():
            task.cancel()

    async def wait_closed(self) -> None:
        if tasks := self._tasks():
            await asyncio.wait(tasks)

    def _tasks(self) -> list[asyncio.Task[None]]:
        counts = self._held, self._retrying, self._schedules
        return [count.task for count in counts if count.task is not None]

    def _sample_batch(self) -> None:
        """Measure the newest committed batch, which the node still has in memory."""
        node = self._backend.node
        if node.committed_op == self._sampled_op or not node.batches_written:
            return
        self._sampled_op = node.committed_op
        for batch in node.read(node.committed_op, 0):
            if batch.kind == BatchKind.DATA:
                groups = sum(len(decode_section(section)) for _, section in sections(batch))
                self.measurements.batch_groups.observe(groups)
                self.measurements.batch_bytes.observe(len(batch.data))

    # ------------------------------------------------------------ the timer

    def _set_timer(self) -> None:
        loop = self._loop
        self._timer = loop.call_later(TIMER_S, self._on_timer, loop.time() + TIMER_S)

    def _on_timer(self, due_s: float) -> None:
        if self._server is not None:
            self.measurements.workers = self._server.report_workers()
        now_s = self._loop.time()
        self.measurements.loop_lag.observe(max(0.0, now_s - due_s))
        self._set_timer()
        self.tick()
        if self._core.closing:
            return
        self._check_space()
        self._held.start_if(self._may_held_differ)
        self._retrying.start_if(self._may_retrying_differ)
        self._schedules.start_if(self._may_schedules_differ)
        directory = self._backend.directory
        if directory is not None and now_s >= self._disk_due_s and not self._is_reading_disk:
            self._disk_due_s, self._is_reading_disk = now_s + DISK_EVERY_S, True
            upkeep = None if self._store is None else self._store.feeder.upkeep
            if upkeep is not None and not self._backend.is_disk_hung():
                self.measurements.store = upkeep.usage()
            try:
                self._environment.start_short_job(
                    partial(self._read_disk, directory.path), "fusee-usage"
                )
            except RuntimeError:  # The system cannot start a thread now.
                self._is_reading_disk = False

    def _read_disk(self, directory: Path) -> None:
        """Runs in a thread, because a file system may hang."""
        with suppress(OSError):  # A segment was renamed meanwhile. The last reading stays.
            usage = shutil.disk_usage(directory)
            log_bytes = sum(
                (directory / name).stat().st_size
                for name in os.listdir(directory)
                if segment_number(name) is not None or spare_number(name) is not None
            )
            self.measurements.disk = DiskUsage(usage.total, usage.free, log_bytes)
        self._is_reading_disk = False

    # ------------------------------------------------------------ held runs

    def _worker_code(self) -> list[tuple[str, str]]:
        return [] if self._server is None else self._server.worker_code()

    def _may_held_differ(self) -> bool:
        """A primary without held runs counts them once, and then only after it holds a run."""
        log, held = self._core.log, self.measurements.held_runs
        if self._core.gate.shut:
            return False
        if held is None or self._held_counted_at is None:
            return True
        reign, hold_count, committed_op = self._held_counted_at
        if (reign, hold_count) != (log.reign, self._meter.hold_count):
            return True
        if self._counted_code != self._worker_code():
            return True
        return bool(held) and committed_op != log.committed_op

    async def _update_held(self) -> None:
        core, reign = self._core, self._core.log.reign
        counted_at = reign, self._meter.hold_count, core.log.committed_op
        code = self._worker_code()
        held = await self._count_held()
        if core.log.reign == reign and not core.gate.shut:
            self.measurements.held_runs = held
            self._held_counted_at, self._counted_code = counted_at, code

    async def _count_held(self) -> dict[tuple[str, str], int]:
        """Count by workflow and reason. Only the run store knows the parked runs without code."""
        label_of = self.measurements.label_of
        held: Counter[tuple[str, str]] = Counter()
        if self._store is not None:
            without_code = await self._store.feeder.search.count(_WITHOUT_CODE)
            for workflow, count in without_code.groups.items():
                held[label_of(workflow or ""), NO_CODE] += count
        in_memory = Counter(
            # The reason "hold_on:KeyError" names a class, which is no bounded label.
            (label_of(run.facts().workflow), run.held.reason.partition(":")[0])
            for run in self._core.table.open_runs()
            if run.held is not None
        )
        # The store has the no-code runs in memory too, but only once their start has committed.
        return dict(held | in_memory)

    # ------------------------------------------------------------ retrying runs

    def _retrying_inputs(self) -> object:
        """Return all that the count depends on. A run that is held is not retrying."""
        log = self._core.log
        return log.reign, log.committed_op, self.measurements.held_runs

    def _may_retrying_differ(self) -> bool:
        if self._store is None or self._core.gate.shut:  # On a worker, its server counts.
            return False
        is_known = self.measurements.retrying_runs is not None
        return not is_known or self._retrying_counted_at != self._retrying_inputs()

    async def _update_retrying(self) -> None:
        assert self._store is not None
        core, reign, counted_at = self._core, self._core.log.reign, self._retrying_inputs()
        retrying: Counter[tuple[str, str]] = Counter()
        for label, test in ATTEMPT_RANGES.items():
            query = f"run.state = 'retrying' AND run.attempt {test} GROUP BY workflow"
            counted = await self._store.feeder.search.count(ListRequest(query))
            for workflow, count in counted.groups.items():
                retrying[self.measurements.label_of(workflow or ""), label] += count
        if core.log.reign == reign and not core.gate.shut:
            self.measurements.retrying_runs, self._retrying_counted_at = retrying, counted_at

    # ------------------------------------------------------------ schedules

    def _may_schedules_differ(self) -> bool:
        log = self._core.log
        if self._store is None or self._core.gate.shut:
            return False
        return self._schedules_read_at != (log.reign, log.committed_op)

    async def _update_schedules(self) -> None:
        assert self._store is not None
        log = self._core.log
        read_at = log.reign, log.committed_op
        failing = await failing_schedules(self._store.feeder.search.find)
        if log.reign == read_at[0] and not self._core.gate.shut:
            self.measurements.failing_schedules, self._schedules_read_at = failing, read_at
