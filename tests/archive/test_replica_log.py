"""A replica keeps the log that is not archived, and a new primary uploads it from its disk."""

from __future__ import annotations

import asyncio
import itertools
from functools import partial

import pytest

from fusee import BackupConfig, Cluster, Engine, EngineConfig
from fusee.base.limits import CACHED_BATCHES_MAX, KIB, MIB, STORAGE_RESERVE_BYTES
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.host.environment import Environment
from fusee.io.wal.files import read_superblock
from fusee.log.archive_hold import ArchiveHold
from fusee.log.segment import SegmentSizes
from fusee.log.superblock import Checkpoint
from fusee.node.log_owner import ReplicaLogOwner
from fusee.node.node_thread import NodeThread
from fusee.runtime.backends import replicated
from fusee.runtime.backends.replica_store import ReplicaStore
from fusee.sdk.registry import Registry
from fusee.store.stores import StoreFiles
from fusee.vr.ready import Keep
from tests.archive.helpers import archived, document, outage, report_when
from tests.archive.shop import WORKFLOWS, order
from tests.support.aio import in_loop
from tests.support.groups.clusters import NAMES, Replicas, found
from tests.support.groups.members import MemberLog, member_device
from tests.support.groups.timings import PATIENT
from tests.support.logs import SMALL

SEGMENT_BYTES = SMALL.next_bytes
BATCHES_PER_SEGMENT = 4


def base_after_trims(archived_op, bytes_max, free_bytes=None):
    """Return where a log of 200 batches begins once all stores have them."""
    sizes = SegmentSizes(SMALL.first_bytes, SEGMENT_BYTES, kept_bytes=2 * SEGMENT_BYTES)
    member = MemberLog(member_device(), sizes=sizes)
    member.write(200, size=9_000)
    log = member.log
    log.archive_hold.op, log.archive_hold.bytes_max = archived_op, bytes_max
    if free_bytes is not None:
        member.device.free = free_bytes
    for _ in range(10):
        member.do(Keep(Checkpoint(log.head.op, log.head.hash), log.head.op))
    return log.superblock.base.op


def test_a_replica_trims_its_log_up_to_the_archived_batch():
    assert base_after_trims(50, bytes_max=0) > 190
    assert 50 - BATCHES_PER_SEGMENT <= base_after_trims(50, 100 * SEGMENT_BYTES) <= 50
    assert base_after_trims(0, 100 * SEGMENT_BYTES) == 0


def test_a_replica_keeps_no_more_than_the_bound_for_the_archive():
    kept = 200 - base_after_trims(50, 10 * SEGMENT_BYTES)

    assert 9 * BATCHES_PER_SEGMENT <= kept <= 11 * BATCHES_PER_SEGMENT


def test_a_replica_does_not_fill_its_disk_for_the_archive():
    assert base_after_trims(50, 100 * SEGMENT_BYTES, STORAGE_RESERVE_BYTES) > 150


class ArchivingReplicas(Replicas):
    async def open(self, name):
        self.engines[name] = await Engine.open(
            self._directories / name,
            workflows=WORKFLOWS,
            cluster=Cluster(name, self.addresses, silence_timeout="2s"),
            backup=BackupConfig(url=self._directories / "backup", interval=0.02),
            drain=0.2,
        ).__aenter__()


@pytest.mark.slow
@in_loop
async def test_a_new_primary_uploads_what_its_predecessor_could_not(url, tmp_path):
    group = ArchivingReplicas(tmp_path, WORKFLOWS, found(tmp_path))
    try:
        await asyncio.gather(*map(group.open, NAMES))
        first = await group.primary()
        before = await archived(group.engines[first])
        count = CACHED_BATCHES_MAX // 2  # Each order takes three batches.
        with outage(url):
            for number in range(count):
                await group.engines[first].run(order, f"order-{number}", 1)
            await group.close(first)
            engine = group.engines[await group.primary()]
            await report_when(engine, lambda report: report.error and report.lag_s)

        assert await archived(engine) > before + CACHED_BATCHES_MAX
        backend = engine.runtime.backend
        assert backend.thread._log.storage.archive_hold is backend.archive_hold
    finally:
        await asyncio.gather(*map(group.close, list(group.engines)))

    assert document("backup", "verify", "--url", url)["runs"] == count
    assert len(document("backup", "status", "--url", url)["ranges"]) == 1


class ShortLogReplicas(Replicas):
    """Replicas with small segments, which make a checkpoint after every few orders."""

    backlog_bytes = 0
    sizes = SegmentSizes(256 * KIB, 256 * KIB, kept_bytes=512 * KIB)

    async def open(self, name):
        path, cluster = self._directories / name, Cluster(name, self.addresses)
        environment, hold = Environment(timing=PATIENT), ArchiveHold(self.backlog_bytes)

        async def open_backend(clock, wake):
            device, space = FileDevice(path, candidate_methods()[-1], 0), replicated.DiskSpace(wake)
            superblock = read_superblock(device)
            me = replicated.check_identity(superblock, cluster)
            options = {"on_space": space.report, "sizes": self.sizes, "archive_hold": hold}
            open_log = partial(ReplicaLogOwner, device, environment, **options)
            store = ReplicaStore(StoreFiles(path), superblock, wake)
            thread = NodeThread(me, open_log, environment, wake, checkpoints=store.transfer)
            await replicated.open_node(thread, store, me, cluster)
            backend = replicated.create_backend(thread, space, clock, store, name, 128 * KIB)
            backend.archive_hold = hold
            return backend

        url = self._directories / "backup"
        backup = BackupConfig(url=url, interval=0.02, backlog_bytes=self.backlog_bytes)
        config = EngineConfig(dir=path, drain=0.2, backup=backup)
        engine = Engine(open_backend, Registry(WORKFLOWS), config, environment=environment)
        self.engines[name] = await engine.__aenter__()


@pytest.mark.slow
@pytest.mark.parametrize(("backlog_bytes", "has_gap"), [(64 * MIB, False), (256 * KIB, True)])
@in_loop
async def test_a_group_keeps_its_log_in_an_outage_up_to_the_bound(
    url, tmp_path, backlog_bytes, has_gap
):
    group = ShortLogReplicas(tmp_path, WORKFLOWS, found(tmp_path))
    group.backlog_bytes = backlog_bytes
    numbers = itertools.count()

    async def run_orders(engine, until):
        while not until():
            await engine.run(order, f"order-{next(numbers)}", 1, "x" * 50 * KIB)
            await engine.count()  # This makes the store catch up, so that checkpoints follow.

    def log_begin_ops():
        return [one.runtime.backend.archive_hold.begin_op() for one in group.engines.values()]

    try:
        await asyncio.gather(*map(group.open, NAMES))
        first = await group.primary()
        engine = group.engines[first]
        archived_op = await archived(engine)
        with outage(url):
            await run_orders(engine, lambda: engine.runtime.core.log.committed_op > 150)
            await run_orders(engine, lambda: not has_gap or min(log_begin_ops()) > archived_op)
            assert (max(log_begin_ops()) > archived_op) is has_gap
            await group.close(first)
        engine = group.engines[await group.primary()]
        await archived(engine)
        await run_orders(engine, lambda: engine.runtime.backend.archive_hold.begin_op() > 100)
    finally:
        await asyncio.gather(*map(group.close, list(group.engines)))

    assert document("backup", "verify", "--url", url)["runs"] == next(numbers)
    assert len(document("backup", "status", "--url", url)["ranges"]) == 1 + has_gap
