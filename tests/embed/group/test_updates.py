"""Updates and starts with a message work from a backup, and take effect once across a failover."""

from __future__ import annotations

import asyncio

import pytest

import fusee
from tests.embed.group.test_calls import three
from tests.embed.messages.test_updates import account, add, bonus, end, release, slow_add, total
from tests.support.aio import LoopAhead, in_loop, in_loop_ahead


@in_loop
async def test_a_backup_gets_results_and_errors_from_the_primary():
    async with three(account) as (_, (_, backup, _)):
        run, first = await backup.engine.update_with_start(account, "a", add, 1)

        with pytest.raises(fusee.UpdateRejected, match="must be positive") as rejected:
            await run.update(add, 0)
        with pytest.raises(fusee.UpdateFailed) as failed:
            await backup.engine.get(account, "a").update(add, 13)

        assert (first, rejected.value.type, rejected.value.run) == (2, "Reject", run)
        assert isinstance(failed.value.__cause__, KeyError)


@pytest.mark.parametrize("surviving", range(6))
@pytest.mark.parametrize("caller", [0, 2])
@in_loop
async def test_calls_take_effect_once_whatever_part_of_them_survives(caller: int, surviving: int):
    async with three(account) as (group, replicas):
        engine = replicas[caller].engine.options(on_conflict="use_existing")
        run = await engine.start(account, "a")
        await group.settle()
        pace, group.pace = group.pace, lambda: False
        calls = asyncio.gather(
            run.update(add, 1),
            engine.update_with_start(account, "b", add, 2),
            engine.signal_with_start(account, "a", bonus, 10),
        )
        for _ in range(50):
            await asyncio.sleep(0)
        assert not calls.done()

        group.pace = pace
        group.elect(replicas[1], surviving)
        await group.finish(calls)

        assert await run.query(total) == 12
        assert await engine.get(account, "b").query(total) == 4


@in_loop_ahead
async def test_a_caller_waits_for_a_long_handler_across_a_failover(loop: LoopAhead):
    async with three(account) as (group, (_, successor, backup)):
        run = await backup.engine.start(account, "a")
        call = asyncio.ensure_future(run.update(slow_add, 5))
        while not any(op.kind == "update" for op in (await run.describe()).pending):
            await group.settle()
        await run.query(total)

        loop.ahead_s += 3600
        group.elect(successor)
        await run.signal(end, "return")
        await run.signal(release)

        assert await call == 5
