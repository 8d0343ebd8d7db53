"""A group waits when every copy of a batch is corrupt, until an operator decides."""

from __future__ import annotations

import asyncio
import shutil

import pytest

from fusee import BackupConfig, RunNotFound
from fusee.archive.layout import Archive
from fusee.archive.objects import open_objects
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.wal.read_only import read_replica_log
from fusee.log.batch import HEADER_SIZE
from fusee.log.frame import ENVELOPE_SIZE
from fusee.log.segment import segment_name
from fusee.offline.directory import closed_directory, read_superblock
from fusee.runtime.archive_service import address_of
from fusee.vr.state import ProtocolTiming
from tests.real.lives import calibrate_as
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import Replicas, replicas
from tests.support.groups.lost_groups import added, fusee, go

pytestmark = pytest.mark.real


async def until_stored(engine, op) -> None:
    """Wait until the run store of a replica has a batch."""
    runtime, applied = engine.runtime, asyncio.get_running_loop().create_future()
    await until(lambda: runtime.controller.roles.storable_op() >= op)
    runtime.feeder.tick()
    runtime.feeder.store.when_applied(op, applied.set_result)
    assert await applied is None


def rot_end(directory) -> int:
    """Damage the last batch of a directory; return its op."""
    with closed_directory(directory) as device:
        log = read_replica_log(device).log
    place = log.place_of(log.head.op)
    assert place is not None
    with open(directory / segment_name(place.segment), "r+b") as file:
        file.seek(place.offset + ENVELOPE_SIZE + HEADER_SIZE)  # Which batch it is stays known.
        file.write(b"rot")
    return log.head.op


@in_loop
async def test_a_batch_that_rotted_everywhere_is_given_up_by_hand(tmp_path, monkeypatch):
    backup = BackupConfig(url=str(tmp_path / "store"))
    (tmp_path / "store").mkdir()
    async with replicas(tmp_path, added, backup=backup) as group:
        engine = group.engines[await group.primary()]
        await engine.start(added, "order-1", 5)
        await engine.start(added, "order-2", 7)
        await group.until_equal()
        for each in group.engines.values():
            await until_stored(each, (await group.standing("a")).head_op)
        archive = Archive(
            open_objects(address_of(backup)), read_superblock(tmp_path / "a").group_id
        )
        head_op = (await group.standing("a")).head_op
        await until(
            lambda: archive.read_head() and archive.require_head().end.op >= head_op, every_s=0.05
        )
    op = rot_end(tmp_path / "a")
    assert rot_end(tmp_path / "b") == op
    shutil.rmtree(tmp_path / "c")
    for name in "ab":  # Not left to a measurement: such a replica keeps its lock when it stops.
        calibrate_as(tmp_path / name, candidate_methods()[-1])

    # Views fail here one after the other, each after twice the time of the last.
    group = Replicas(tmp_path, [added], group.addresses, timing=ProtocolTiming())
    await asyncio.gather(group.open("a"), group.open("b"))
    supervising = asyncio.ensure_future(group.supervise())
    try:
        seed = ("--seed", group.addresses["a"])
        shown = await until(
            lambda: fusee("decide", *seed),
            lambda shown: "has no primary, but no replica reports" not in shown.stderr,
        )
        assert shown.exit_code == 0, shown.stderr
        assert f"no replica can read op {op}" in shown.stdout
        assert [line.strip() for line in shown.stdout.splitlines()[1:4]] == [
            "a  damaged",
            "b  damaged",
            "c  does not answer",
        ]
        assert "backup" not in shown.stderr
        monkeypatch.setenv("FUSEE_BACKUP_URL", backup.url)
        assert f"the backup has op {op}, so that batch" in (await fusee("decide", *seed)).stderr
        look = await fusee("status", *seed)
        assert (look.exit_code, "fusee cluster decide" in look.stdout) == (4, True)
        other = await fusee("decide", *seed, "--drop-op", op + 1, "--accept-data-loss")
        assert (other.exit_code, f"unreadable batch is op {op}" in other.stderr) == (5, True)

        given_up = await fusee("decide", *seed, "--drop-op", op, "--accept-data-loss")
        assert given_up.exit_code == 0, given_up.stderr
        assert "another backup.url" in given_up.stderr
        engine = group.engines[await group.primary()]
        run = engine.get(added, "order-1")
        await run.signal(go, 2)
        assert await run.result() == 7
        with pytest.raises(RunNotFound):
            await engine.get(added, "order-2").describe()
        assert (await fusee("decide", *seed)).exit_code == 5
    finally:
        supervising.cancel()
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))
