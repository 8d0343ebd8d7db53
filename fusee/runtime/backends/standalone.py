"""Putting an engine together: a directory (or memory), its log, its replica, its core.

This is the only place that knows which of the modes it is; everything else sees one replica
on some storage.
"""

from __future__ import annotations

import asyncio
import errno
import functools
import os
import sqlite3
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from fusee.base.checksum import NO_HASH
from fusee.base.errors import DirectoryRefused
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.ids import BatchHash, Epoch, OpNumber, View
from fusee.base.limits import SHARD_COUNT
from fusee.base.logging import logger
from fusee.io.disk.calibration import calibrate
from fusee.io.disk.directory import Directory
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.submitter import MakeSubmitter, Submitter
from fusee.io.host.background import StillWorking, run_in_background
from fusee.io.host.environment import thread_aside
from fusee.io.wal.files import NewGroup
from fusee.io.wal.standalone import StandaloneLog
from fusee.log.superblock import BatchId
from fusee.node.local_node import LocalNode
from fusee.node.memory_log import MemoryLog
from fusee.runtime.store_sync.startup import OpenedStore, open_with_store
from fusee.store.location import FileLocation, MemoryLocation
from fusee.store.validation import open_database
from fusee.vr.ready import Ready
from fusee.vr.restart import on_recovered, on_view_persisted
from fusee.vr.state import ReplicaState, ReplicaStatus

if TYPE_CHECKING:
    from fusee.base.clock import Clock
    from fusee.base.measurements import Measurements
    from fusee.engine.commit_log import GroupCommitLog
    from fusee.engine.projection.fold import StoreState
    from fusee.engine.projection.recovery import Recovery
    from fusee.engine.run_table import RunTable
    from fusee.executor.lag_admission import MeasureLag
    from fusee.io.host.environment import BackgroundJob
    from fusee.io.net.tls import Tls
    from fusee.log.device import Device
    from fusee.log.segment import SegmentSizes
    from fusee.node.admin.handover import OnAsked
    from fusee.node.admin.request_bridge import RequestBridge
    from fusee.runtime.backends.engine_node import EngineNode
    from fusee.runtime.cluster import Cluster
    from fusee.store.applier import BatchApplier
    from fusee.store.location import DatabaseLocation
    from fusee.vr.status import NodeStatus
    from fusee.wire.calls import CallTransport

Wake = Callable[[Callable[[], None]], object]
"""Runs a function on the owner's loop, from any thread."""
Assemble = Callable[["Clock", Wake], "Assembly | Awaitable[Assembly]"]
"""How an engine gets what lies below its core."""
RunAside = Callable[[Callable[[], None], str], "BackgroundJob"]
"""Does work beside the loop."""
RunAfter = Callable[..., None]
"""Calls a function with its arguments, then lets the engine iterate; see `Pump.run_after`."""


LOGGER = logger("fusee")
SEAL_FAST_S = 0.002
SEAL_SLOW_S = 0.050
FAST_FLUSH_NS = 300_000
CLOCK_BEHIND_S = 5.0
"""How far a clock may be set back without a word."""


@dataclass(slots=True)
class OpenParameters:
    """How far the opening of an engine has come, for who asks meanwhile, from any thread."""

    is_blank: bool = False
    """The directory is of no group yet and waits for one."""
    on_blank: Callable[[], None] | None = None
    """Called once that is so and operators can reach the replica, on the engine's loop."""
    failure: str = ""
    """Why it could not be opened when its group was founded at last."""
    cluster: Cluster | None = None
    """Which replica of which group it is to be."""
    tls: Tls | None = None
    group_id: bytes = b""
    """Once its directory belongs to a group."""


@dataclass(frozen=True, slots=True)
class Membership:
    """What an engine has that others may lead."""

    log: GroupCommitLog
    fold: Recovery
    """How it follows that log."""
    calls: CallTransport
    name: str
    """What people call this replica."""
    on_handover: Callable[[OnAsked], None]
    """Says whom operators ask to hand over the lead."""
    is_store_going: Callable[[], bool] = lambda: False
    """Whether the run store is being replaced by another replica's (C-17)."""
    measure_lag: MeasureLag | None = None
    """Measures how late the node's thread runs; None where the node has no thread (ST-10)."""
    requests: RequestBridge | None = None
    """Brings operators' requests about runs from the network."""


@dataclass(slots=True)
class Assembly:
    """The parts of one open engine below its core."""

    node: EngineNode
    table: RunTable
    seal_delay_s: float
    reports: tuple[str, ...]
    stored: OpenedStore | None = None
    """The run store; None where a test keeps all runs in memory."""
    directory: Directory | None = None
    device: Device | None = None
    submitter: Submitter | None = None
    log: StandaloneLog | None = None
    yield_gil: Callable[[], None] | None = None
    """Lets the thread that writes run; called after each turn while it is busy. None where no
    thread waits for the GIL, or only a node's, which gets it in time (`io.switching`)."""
    membership: Membership | None = None
    """None where nobody else can lead."""

    mark_bytes: int | None = None
    """After so much the log is marked, for checkpoints; None where there are none."""

    def begin(
        self, on_space: Callable[[bool], None], on_store: Callable[[], None], run_after: RunAfter
    ) -> None:
        """The engine listens. `on_space` is told whether space is low, by whoever looks.

        `on_store` is called when `has_new_store` or `wants_mark` is true. Commits that another
        thread reports are passed through `run_after`.
        """
        if self.submitter is not None:
            self.submitter.report_through(run_after)

    def measure(self, measurements: Measurements) -> None:
        """Measure the log and the connections from now on."""
        if self.submitter is not None:
            self.submitter.measurements = measurements

    def come_to_mark(self, store_op: int, state: StoreState) -> None:
        """A run store stands at a mark of the log, and was flushed. Any thread."""

    def note_stuck(self, is_stuck: bool) -> None:
        """New work waits for a run store that gets nowhere, or no more."""

    has_new_store = False
    """Whether the store of another replica is in force from now on."""

    def wants_mark(self) -> bool:
        """Return whether another replica waits for the store to come to a mark."""
        return False

    def exchange_store(self) -> OpenedStore:
        """Open that one. Nobody has the old one open any more."""
        raise AssertionError("an engine that is alone keeps its store")

    def status(self) -> NodeStatus | None:
        """How the replica stands in its group, from any thread; None for a group of one."""
        return None

    def note_savepoint(self, op: OpNumber, batch_hash: bytes) -> None:
        """The run store is durable up to a batch: the log need not keep all before."""
        log = self.log
        if log is None or log.failed is not None or self.stored is None or self.stored.is_in_memory:
            return
        try:
            log.settle(op, batch_hash)
        except BaseException as error:
            self.node.stop(error)

    def distrust(self, cause: BaseException | None) -> None:
        """The log has stopped: nobody knows what the disk holds."""
        _distrust(self.directory, self.device)

    def withhold_for(self, store: BatchApplier) -> None:
        """Keep the directory from others if a store that was closed is still written (RS-27)."""
        if store.is_writing and self.directory is not None:
            self.directory.withhold_release("a transaction of its run store has not returned")

    def release(self) -> None:
        """Let go of the device and the directory, unless a write may still hang in the system."""
        hangs = self.submitter is not None and not self.submitter.close()
        if self.device is not None and not hangs:
            self.device.close()
        if self.directory is not None:
            if hangs:
                self.directory.withhold_release("a write has not returned")
            self.directory.release()


def assemble_memory(clock: Clock, wake: Wake) -> Assembly:
    """A replica whose writes complete at once; nothing of it survives."""
    group_id = os.urandom(16)
    state = _state(group_id, view=0, head_op=0, head_hash=NO_HASH, ts_us=0)
    ready = Ready()
    on_recovered(state, ready)
    on_view_persisted(state)
    place = MemoryLocation()
    stored = OpenedStore(open_database(place, group_id, base_op=0), place)
    node = LocalNode(state, MemoryLog(stored.index), clock)
    return Assembly(node, stored.recovery.table, SEAL_SLOW_S, (), stored)


async def assemble_directory(
    path: Path, clock: Clock, wake: Wake, *, run_aside: RunAside = thread_aside
) -> Assembly:
    """Open a directory: lock, device, log, recovered runs, and the view this process leads.

    Measuring a disk takes half a second the first time, which the application need not wait for.

    Raises `DirectoryLocked`, `DirectoryRefused`, `AcknowledgedDataLost`; nothing is held then,
    nor after a cancellation.
    """
    directory = Directory.acquire(path)
    path = directory.path  # The application may go to another working directory.
    device: FileDevice | None = None
    assembly: Assembly | None = None
    try:
        calibration = await run_in_background(
            lambda: calibrate(path), "fusee-calibration", run_aside, wake
        )
        device = FileDevice(path, calibration.method, calibration.flush_ns)
        for name in device.remove_unfinished():
            LOGGER.info("%s: removed %s, which a crash left half made", path, name)
        place = FileLocation(path)
        assembly = assemble_on(device, directory, clock, wake, place=place, reads_ahead=True)
        assert assembly.log is not None
        # Now, while it may fail without harm: later it would be the first write that fails.
        device.open_to_write(assembly.log.file)
        return assembly
    except BaseException as error:
        if isinstance(error, StillWorking):
            directory.withhold_release("a measurement of its disk has not returned")
        if assembly is not None and assembly.stored is not None:
            assembly.stored.close()
        abandon(directory, device)
        if isinstance(error, OSError | sqlite3.OperationalError):
            raise _refusal(path, error) from error
        if isinstance(error, StillWorking):
            raise asyncio.CancelledError from error
        raise


def abandon(directory: Directory, device: FileDevice | None) -> None:
    """Let go of a directory that could not be opened, unless this process must not try again."""
    if device is not None:
        if device.failure is not None:
            _distrust(directory, device)
        device.close()
    directory.release()


def _distrust(directory: Directory | None, device: Device | None) -> None:
    """Keep the lock until this process ends where the page cache may show what is not on disk."""
    if directory is not None and getattr(device, "is_buffered", False):
        directory.withhold_release("its engine has stopped on a buffered device")


def _refusal(path: Path, error: OSError | sqlite3.OperationalError) -> DirectoryRefused:
    """A disk that is full or fails while a directory is opened; opening again repeats it all."""
    if not isinstance(error, OSError):
        return DirectoryRefused(
            f"{path} cannot be opened: {error}; see to the disk, its free space and the limit on"
            " open files (ulimit -n), and open it again"
        )
    advice = "see to the disk"
    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        advice = "free some space"
    elif error.errno in (errno.EMFILE, errno.ENFILE):
        advice = "raise the limit on open files (ulimit -n)"
    elif error.errno in (errno.EACCES, errno.EPERM):
        advice = f"give {error.filename or path} to user {os.geteuid()} (chown)"
    return DirectoryRefused(
        f"{path} cannot be opened: {error.strerror or error}; {advice}, and open it again"
    )


def assemble_on(
    device: Device,
    directory: Directory | None,
    clock: Clock,
    wake: Wake,
    *,
    place: DatabaseLocation | None = None,
    sizes: SegmentSizes | None = None,
    make_submitter: MakeSubmitter = Submitter,
    reads_ahead: bool = False,
    entropy: Callable[[int], bytes] = os.urandom,
) -> Assembly:
    """Recover the log on a device and lead a new view of its group of one.

    `place` is where its run store lies; in memory, where it is built anew each time, without one.
    """
    submitter = make_submitter(device, wake, clock)
    open_log = functools.partial(
        StandaloneLog.open,
        device,
        submitter=submitter,
        now_us=clock.wall_us(),
        format_new=NewGroup(group_id=entropy(16), incarnation=entropy(16), shard_count=SHARD_COUNT),
        sizes=sizes,
        reads_ahead=reads_ahead,
    )
    recovered, stored = open_with_store(place or MemoryLocation(), open_log)
    log = recovered.log
    # The newest batch may lie in a segment that was not read.
    ts_us = max(recovered.ts_us, stored.database.state.ts_us)
    fast = 0 < device.flush_ns <= FAST_FLUSH_NS
    try:
        state = _lead_new_view(log, ts_us)
    except BaseException:
        stored.close()  # The error would keep it open, while the next opening needs it alone.
        raise
    return Assembly(
        LocalNode(state, log, clock),
        stored.recovery.finish(),
        SEAL_FAST_S if fast else SEAL_SLOW_S,
        (*recovered.reports, *_clock_reports(ts_us, clock)),
        stored,
        directory,
        device,
        submitter,
        log,
        submitter.yield_gil,
    )


def _clock_reports(ts_us: int, clock: Clock) -> tuple[str, ...]:
    """Say that the time of runs is ahead of the clock: dates come early and waits last longer."""
    behind_s = (ts_us - clock.wall_us()) / 1e6
    if behind_s < CLOCK_BEHIND_S:
        return ()
    return (
        f"the wall clock is {behind_s:,.0f} s behind the newest record of the log: it was set back,"
        " or ran ahead before. Time goes on from that record, 1/16 slower, until it has caught up;"
        " what waits for a date ends early by as much",
    )


def _lead_new_view(log: StandaloneLog, ts_us: int) -> ReplicaState:
    """Return a state that leads the view after the stored one, once that view is on disk.

    The same write raises the format level: a standalone engine is the only reader of its log (K-4).
    """
    superblock = log.superblock
    state = _state(
        superblock.group_id,
        view=superblock.view,
        head_op=log.head_op,
        head_hash=log.head_hash,
        ts_us=ts_us,
    )
    ready = Ready()
    on_recovered(state, ready)
    assert ready.persist_view
    vouch = BatchId(log.head_op, log.head_hash)
    log.save_superblock(
        msgspec.structs.replace(
            superblock,
            view=state.view,
            log_view=state.log_view,
            vouch=vouch,
            format_level=NEWEST_LEVEL,
        )
    )
    on_view_persisted(state)
    return state


def _state(
    group_id: bytes, *, view: int, head_op: int, head_hash: bytes, ts_us: int
) -> ReplicaState:
    return ReplicaState(
        group_id=group_id,
        slot=0,
        member_count=1,
        epoch=Epoch(0),
        view=View(view),
        log_view=View(view),
        status=ReplicaStatus.RECOVERING,
        head_op=OpNumber(head_op),
        head_hash=BatchHash(head_hash),
        head_ts_us=ts_us,
        commit_op=OpNumber(head_op),
        durable={0: OpNumber(head_op)},
    )
