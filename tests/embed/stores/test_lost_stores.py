"""A replica that lost its run store fetches a peer's, on real files, threads and sockets."""

from __future__ import annotations

import asyncio
import sqlite3
from contextlib import asynccontextmanager, closing

import pytest

from fusee import Context, Engine, workflow
from tests.embed.group.test_bootstrap import found
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import Replicas, free_addresses, replicas
from tests.support.trimmed_directories import trim

pytestmark = pytest.mark.real


async def double(number: int) -> int:
    return 2 * number


@workflow
async def doubled(ctx: Context, number: int) -> int:
    return await ctx.step(double, number)


@workflow
async def listens(ctx: Context, note: str) -> str:
    return await ctx.wait_for("word")


ALL = [doubled, listens]


def applied_op(engine: Engine) -> int:
    assert engine.stopped is None
    return 0 if engine.runtime.feeder is None else engine.runtime.feeder.store.index.applied_op


@asynccontextmanager
async def without_a(path):
    """A group with two runs of which no log tells any more. Its first replica is closed."""
    async with Engine.open(path / "a", workflows=ALL) as alone:
        await alone.start(listens, "open", "")
        await alone.run(doubled, "early", 4)
    assert trim(path / "a") > 0
    group = Replicas(path, ALL, free_addresses())
    try:
        for name in "abc":
            await group.open(name)
        await found([*group.addresses.values()], "a")
        for engine in group.engines.values():
            assert await engine.get(doubled, "early").result() == 8
        await until(lambda: all(map(applied_op, group.engines.values())))
        await group.close("a")
        yield group
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))


async def let_lead(group: Replicas, name: str) -> None:
    while (leader := await group.primary()) != name:
        await group.hand_over(leader)


@in_loop
async def test_a_replica_whose_runs_are_gone_has_them_again_and_may_lead(tmp_path):
    async with without_a(tmp_path) as group:
        for store in (tmp_path / "a").glob("runs*.db*"):
            store.unlink()

        a = await group.open("a")

        await until(lambda: applied_op(a) > 0)
        await let_lead(group, "a")
        assert await a.get(doubled, "early").result() == 8


@in_loop
async def test_a_backup_that_cannot_read_an_open_run_waits_for_another_store(tmp_path):
    async with without_a(tmp_path) as group:
        damaged = tmp_path / "a" / "runs.db"
        with closing(sqlite3.connect(damaged, isolation_level=None)) as connection:
            connection.execute("UPDATE runs SET workflow = 'mistens' WHERE id = 'open'")
        await group.engines["b"].get(listens, "open").signal("word", "heard")

        a = await group.open("a")

        await until(lambda: applied_op(a) > 0 and not damaged.exists())
        await let_lead(group, "a")
        assert await a.get(listens, "open").result() == "heard"


@in_loop
async def test_a_lost_store_is_made_up_for_though_the_log_rotted_before_its_checkpoint(tmp_path):
    async with replicas(tmp_path, *ALL) as group:
        await let_lead(group, "b")
        primary = group.engines["b"]
        await primary.start(listens, "open", "NEEDLE")
        assert primary.runtime.backend.node.mark()
        checkpoints = group.engines["a"].runtime.backend.thread.node.replica.state.checkpoints
        await until(lambda: checkpoints.own.op > 0)
        await group.close("a")
        for store in (tmp_path / "a").glob("runs*.db*"):
            store.unlink()
        segment = min((tmp_path / "a").glob("segment-*"))
        segment.write_bytes(segment.read_bytes().replace(b"NEEDLE", b"NOODLE"))

        a = await group.open("a")

        await until(lambda: applied_op(a) >= checkpoints.own.op)
