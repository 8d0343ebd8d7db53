"""A group of one grows to three replicas without interruption."""

from __future__ import annotations

import asyncio
import sys
from contextlib import AsyncExitStack

import pytest

from fusee import Cluster, Context, Engine, Stream, current_step, workflow
from tests.embed.group.test_bootstrap import found
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import free_addresses
from tests.support.trimmed_directories import trim

pytestmark = pytest.mark.real
numbers = Stream[int]("numbers")


@pytest.mark.parametrize("is_trimmed", [False, True])
@in_loop
async def test_one_becomes_three_while_its_runs_go_on_and_may_then_be_lost(tmp_path, is_trimmed):
    calls: list[tuple[str, int]] = []

    async def work(number: int) -> int:
        calls.append((current_step().key, number))
        await numbers.write(number)
        return number

    @workflow
    async def worker(ctx: Context, count: int) -> int:
        return sum([await ctx.step(work, number) for number in range(count)])

    addresses = free_addresses()
    new = {name: addresses[name] for name in "bc"}

    def engine(name: str, replicas: dict[str, str]) -> Engine:
        cluster = Cluster(name, replicas)
        return Engine.open(tmp_path / name, workflows=[worker], cluster=cluster, drain=0.2)

    if is_trimmed:
        async with Engine.open(tmp_path / "a", workflows=[worker]) as alone:
            await alone.run(worker, "early", 1)
        calls.clear()
        assert trim(tmp_path / "a") > 0
    async with AsyncExitStack() as others:
        async with engine("a", {"a": addresses["a"]}) as first:
            await found([addresses["a"]], "a" if is_trimmed else None)
            runs = [await first.start(worker, f"w{number}", 60) for number in range(6)]
            await until(lambda: len(calls) > 20)
            second, _ = [await others.enter_async_context(engine(name, addresses)) for name in new]
            process = await asyncio.create_subprocess_exec(
                *(sys.executable, "-c", "from fusee.cli.main import main; main()"),
                *("cluster", "grow", "--seed", addresses["a"], "--with", ",".join(new.values())),
            )
            assert await process.wait() == 0
            assert [await run.result() for run in runs[:3]] == [1770] * 3
        rest = [second.get(worker, run.id).result() for run in runs]
        assert await asyncio.gather(*rest) == [1770] * 6
        written = second.get(worker, "w5").read(numbers)
        assert [item.value async for item in written] == list(range(60))
        if is_trimmed:  # Only the checkpoint that the new replicas have copied has this run.
            early = second.get(worker, "early")
            assert await early.result() == await early.latest(numbers) == 0
    assert len({key for key, _ in calls}) == len(set(calls)) == 360
