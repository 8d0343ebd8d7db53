"""A replica keeps the log that is not archived, and a new primary uploads it from its disk."""

from __future__ import annotations

import asyncio

import pytest

from fusee import BackupConfig, Cluster, Engine
from fusee.base.limits import CACHED_BATCHES_MAX, STORAGE_RESERVE_BYTES
from fusee.log.segment import SegmentSizes
from fusee.log.superblock import Checkpoint
from fusee.vr.ready import Keep
from tests.archive.helpers import archived, document, outage, report_when
from tests.archive.shop import WORKFLOWS, order
from tests.support.aio import in_loop
from tests.support.clusters import NAMES, Replicas, found
from tests.support.logs import SMALL
from tests.support.members import MemberLog, member_device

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
    finally:
        await asyncio.gather(*map(group.close, list(group.engines)))

    assert document("backup", "verify", "--url", url)["runs"] == count
    assert len(document("backup", "status", "--url", url)["ranges"]) == 1
