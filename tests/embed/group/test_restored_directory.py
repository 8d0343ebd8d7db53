"""Older copies of a replica's directory, on real files, threads and sockets."""

from __future__ import annotations

import shutil

import pytest

from cluster.local.ports import free_ports
from fusee import Cluster, Context, Engine, workflow
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.group_view import ReasonCode
from fusee.admin.status.replies import Reply
from fusee.base.errors import DirectoryRefused
from fusee.io.wal.replica_open import MemberBarred
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, Replicas, replicas
from tests.support.trimmed_directories import killed

pytestmark = pytest.mark.real


async def double(number: int) -> int:
    return 2 * number


@workflow
async def doubled(ctx: Context, number: int) -> int:
    return await ctx.step(double, number)


async def work(group: Replicas, name: str, mark: str) -> None:
    """Let runs end, and all replicas have them on their disks."""
    for number in range(5):
        run = await group.engines[name].start(doubled, f"{mark}-{number}", number)
        assert await run.result() == 2 * number
    await group.until_equal()


@in_loop
async def test_a_replica_on_an_older_copy_of_its_directory_is_refused_and_named(tmp_path):
    async with replicas(tmp_path, doubled) as group:
        leader = await group.primary()
        name = next(one for one in NAMES if one != leader)
        await work(group, leader, "before")
        await group.close(name)
        shutil.copytree(tmp_path / name, tmp_path / "snapshot")
        await group.open(name)
        await work(group, leader, "after")
        await group.close(name)
        shutil.rmtree(tmp_path / name)
        shutil.copytree(tmp_path / "snapshot", tmp_path / name)

        engine = await group.open(name)
        await until(lambda: engine.runtime.stopped is not None)
        assert isinstance(engine.runtime.stopped, MemberBarred)
        assert "fusee cluster replace" in str(engine.runtime.stopped)
        await group.close(name)

        others = [await group.standing(one) for one in group.engines]
        view = evaluate_group([Reply(one.address, one, 0, one.at_us) for one in others])
        assert view is not None
        reasons = [(one.code, one.replica) for one in view.reasons]
        assert (ReasonCode.REPLICA_SET_BACK, name) in reasons
        shutil.copytree(tmp_path / name, tmp_path / "again")  # This process holds the other one.
        cluster = Cluster(name, group.addresses)
        with pytest.raises(DirectoryRefused, match="fusee cluster replace"):
            await Engine.open(tmp_path / "again", workflows=[doubled], cluster=cluster).__aenter__()


@in_loop
async def test_a_copy_that_is_started_beside_its_replica_ends_and_the_replica_goes_on(tmp_path):
    async with replicas(tmp_path, doubled) as group:
        leader = await group.primary()
        await work(group, leader, "before")
        killed(tmp_path / "a", tmp_path / "clone")
        await work(group, leader, "after")

        cluster = Cluster("a", group.addresses, listen=f"127.0.0.1:{free_ports(1)[0]}")
        async with Engine.open(tmp_path / "clone", workflows=[doubled], cluster=cluster) as clone:
            await until(lambda: clone.runtime.stopped is not None)
            assert isinstance(clone.runtime.stopped, MemberBarred)
        await work(group, await group.primary(), "later")
