"""Whatever the order of retries, resets and restarts, one key never gets two inputs (RE-4)."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from random import Random

import pytest

from fusee import Context, ResetRefused, current_step, workflow
from tests.support.aio import in_loop
from tests.support.fakes.payments import review
from tests.support.memory_worlds import opened


class Service:
    """Fails and hangs at random. Its caller passes another amount at every call."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.inputs: dict[str, set[float]] = {}
        self.successes: Counter[str] = Counter()

    async def charge(self, amount: float) -> None:
        key = current_step().key
        self.inputs.setdefault(key, set()).add(amount)
        luck = self.random.random()
        if luck < 0.15:
            raise ConnectionError("down")
        if luck < 0.25:
            await asyncio.Event().wait()
        self.successes[key] += 1


@pytest.mark.parametrize("seed", range(8))
@in_loop
async def test_a_key_has_one_input_and_succeeds_at_most_once(seed):
    random = Random(seed)
    service = Service(random)

    @workflow
    async def pay(ctx: Context) -> str:
        async def branch() -> None:
            for _ in range(2):
                await ctx.step(service.charge, random.random())
                ctx.now()

        for _ in range(2):
            async with asyncio.TaskGroup() as group:
                group.create_task(branch())
                group.create_task(branch())
            await ctx.wait_for(review, timeout="1m", default=False)
        return "paid"

    async with opened(pay) as world:
        await world.engine.start(pay, "o")
        await world.settle()
    for _ in range(4):
        async with opened(pay, log=world.log, strict=False) as world:
            run = world.engine.get(pay, "o")
            for _ in range(3):
                await world.settle()
                world.advance(random.choice([0, 11, 70]))
                await world.settle()
                to = random.randint(1, len(await run.journal()) + 1)
                with suppress(ResetRefused):
                    is_retry = random.random() < 0.6
                    await (run.retry() if is_retry else run.reset(to=to, repeat_effects=True))
            await world.settle()
            assert (await run.describe()).held is None

    assert {len(amounts) for amounts in service.inputs.values()} == {1}
    assert set(service.successes.values()) == {1}
