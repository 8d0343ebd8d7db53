"""In a group of three, the next primary continues everything that was acknowledged."""

from __future__ import annotations

import asyncio
import sys
from collections import Counter
from itertools import count

import pytest

from fusee import Context, Signal, current_step, workflow
from fusee.runtime.backends.replicated import ReplicatedBackend
from fusee.vr.status import Cause
from fusee.wire.admin_messages import OperationStarted, RequestRefusal
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, Replicas, free_addresses, replicas

pytestmark = pytest.mark.real
go = Signal[int]("go")


async def double(number: int) -> int:
    return 2 * number


@workflow
async def steps(ctx: Context, number: int) -> int:
    number = await ctx.step(double, number)
    number += await ctx.wait_for(go)
    return await ctx.step(double, number)


@in_loop
async def test_a_run_goes_on_where_its_primary_ended(tmp_path):
    async with replicas(tmp_path, steps) as group:
        first = await group.primary()
        run = await group.engines[first].start(steps, "order-1", 5)
        await run.signal(go, 1)
        assert await run.result() == 22
        waiting = await group.engines[first].start(steps, "order-2", 6)
        assert (await waiting.describe()).status == "running"

        await group.close(first)
        second = await group.primary()
        assert second != first
        engine = group.engines[second]
        assert await engine.get(steps, "order-1").result() == 22
        run = engine.get(steps, "order-2")
        await run.signal(go, 1)
        assert await run.result() == 26


@in_loop
async def test_callers_on_any_replica_do_not_notice_that_the_primary_ends(tmp_path):
    async with replicas(tmp_path, steps) as group:
        first = await group.primary()
        others = [engine for name, engine in group.engines.items() if name != first]
        runs = [
            await others[number % 2].start(steps, f"order-{number}", number) for number in range(20)
        ]
        waiting = [asyncio.ensure_future(run.result()) for run in runs]

        closing = asyncio.ensure_future(group.close(first))
        for number, run in enumerate(runs):
            await others[number % 2].get(steps, run.id).signal(go, 1)

        assert await asyncio.gather(*waiting) == [4 * number + 2 for number in range(20)]
        await closing


async def fail_over_twice(directories) -> tuple[list[str], set[Cause]]:
    """Hand over the lead, then close who has it; return all calls, and why views began."""
    calls: list[str] = []

    async def work(number: int) -> int:
        calls.append(current_step().key)
        await asyncio.sleep(0.001 * (number % 3))
        return number

    @workflow
    async def worker(ctx: Context, count: int) -> int:
        return sum([await ctx.step(work, number) for number in range(count)])

    async with replicas(directories, worker) as group:
        first = await group.primary()
        ids = [f"{name}{number}" for name in NAMES for number in range(4)]
        for run_id in ids:
            await group.engines[run_id[0]].start(worker, run_id, 40)
        await until(lambda: len(calls) > 100)

        answer = await group.hand_over(first, grace_ms=60_000)
        assert answer == OperationStarted() or isinstance(answer, RequestRefusal)
        await group.primary(but=first)
        await until(lambda: len(calls) > 250)
        await group.close(await group.primary(), drain=60)

        engine = group.engines[await group.primary()]
        assert [await engine.get(worker, run_id).result() for run_id in ids] == [780] * 12
        backend = engine.runtime.backend
        assert isinstance(backend, ReplicatedBackend)
        causes = {one.cause for one in backend.thread.history()[-2:]}
    return calls, causes if answer == OperationStarted() else {Cause.SILENCE}


@in_loop
async def test_a_planned_failover_lets_functions_end_and_none_runs_twice(tmp_path):
    for number in count():
        (tmp_path / f"{number}").mkdir()
        calls, causes = await fail_over_twice(tmp_path / f"{number}")
        if causes <= {Cause.HANDOVER, Cause.OTHERS}:
            break  # Else the machine has paused, and the group changed its primary by itself.

    assert len(calls) == len(set(calls)) == 480


@in_loop
async def test_steps_whose_primary_dies_run_once_more_at_most_with_one_input(tmp_path):
    calls: list[tuple[str, int]] = []

    async def work(number: int) -> int:
        calls.append((current_step().key, number))
        return number

    @workflow
    async def worker(ctx: Context, count: int) -> int:
        return sum([await ctx.step(work, number) for number in range(count)])

    async with replicas(tmp_path, worker) as group:
        first = await group.primary()
        others = [engine for name, engine in group.engines.items() if name != first]
        runs = [await others[number % 2].start(worker, f"w{number}", 40) for number in range(12)]
        waiting = [asyncio.ensure_future(run.result()) for run in runs]
        await until(lambda: len(calls) > 100)

        group.kill(first)

        assert await asyncio.gather(*waiting) == [780] * 12
        assert len({key for key, _ in calls}) == len(set(calls)) == 480
        assert max(Counter(calls).values()) <= 2


@in_loop
async def test_blank_directories_wait_for_the_command_that_founds_their_group(tmp_path, caplog):
    group = Replicas(tmp_path, [steps], free_addresses())
    opening = [asyncio.ensure_future(group.open(name)) for name in NAMES]
    await until(
        lambda: len([text for text in caplog.messages if "fusee cluster init" in text]) >= 3,
        every_s=0.001,
    )

    seeds = ",".join(group.addresses.values())
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        *("-c", "from fusee.cli.main import main; main()", "cluster", "init", "--seed", seeds),
        stdout=asyncio.subprocess.PIPE,
    )
    output, _ = await process.communicate()
    assert process.returncode == 0, output
    await asyncio.gather(*opening)
    try:
        run = await group.engines["c"].start(steps, "order-1", 5)
        await run.signal(go, 1)
        assert await run.result() == 22
    finally:
        await asyncio.gather(*(group.close(name) for name in NAMES))


@workflow
async def short_lived(ctx: Context) -> int:
    return 1


short_lived.retention_s = 1  # Less than anybody may ask for: the test waits for it.


@in_loop
async def test_old_runs_are_deleted_by_all_replicas_alike(tmp_path):
    async with replicas(tmp_path, short_lived) as group:
        primary = await group.primary()
        await group.engines[primary].run(short_lived, "one")

        def are_gone() -> bool:
            stores = [engine.runtime.backend.stored for engine in group.engines.values()]
            states = {store.index.state for store in stores if store is not None}
            (state, *others) = states
            return (
                not others
                and state.last_number == 1
                and not any(store.index.page(0, 1) for store in stores if store is not None)
            )

        await until(are_gone)
        again = await group.engines[primary].start(short_lived, "one")
        assert again.ordinal == 2
