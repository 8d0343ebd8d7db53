"""At-most-once steps on workers and in pools."""

import asyncio
import os
from collections import Counter

import pytest

import fusee
from fusee import Context, current_step, workflow
from tests.server.scripted import with_manual_time
from tests.support.waiting import until
from tests.worker.deployment import deployed, id_of, in_time

calls = Counter()


@pytest.fixture(autouse=True)
def _no_calls():
    calls.clear()


@fusee.step(at_most_once=True)
async def mail(seconds: float) -> str:
    calls[current_step().key, current_step().attempt] += 1
    await asyncio.sleep(seconds)
    return "sent"


@workflow
async def mails(ctx: Context, pool: str | None, count: int, seconds: float) -> list[str]:
    steps = [ctx.options(pool=pool).step(mail, seconds) for _ in range(count)]
    ends = await asyncio.gather(*steps, return_exceptions=True)
    return [one if isinstance(one, str) else type(one).__name__ for one in ends]


@with_manual_time
async def test_the_next_owner_does_not_call_the_attempt_of_a_lost_worker(tmp_path):
    async with deployed(tmp_path) as site:
        owner, other = await site.workers(2, mails)
        run = await other.start(mails, id_of(owner), None, 1, 1000)
        await until(lambda: calls)

        site.isolate(owner)

        assert await in_time(run.result()) == ["StepInterrupted"]
        assert list(calls.values()) == [1]


@pytest.mark.parametrize("keys", [(), [os.urandom(32)]], ids=["plain", "encrypted"])
@pytest.mark.parametrize("event", ["is lost", "closes"])
@with_manual_time
async def test_an_attempt_is_not_handed_out_again_when_its_step_worker(event, keys, tmp_path):
    async with deployed(tmp_path) as site:
        (owner,), first = await site.workers(1, mails, keys=keys), await site.join(keys=keys)
        first.serve("p", steps=[mail])
        run = await owner.start(mails, "r", "p", 1, 1000)
        await until(lambda: calls)
        owner.serve("p", steps=[mail])

        if event == "closes":
            await in_time(first.close())
        else:
            site.isolate(first)

        assert await in_time(run.result()) == ["StepInterrupted"]
        assert list(calls.values()) == [1]


@pytest.mark.parametrize("pool", [None, "p"])
@pytest.mark.parametrize("event", ["the owner closes", "the other closes", "the server restarts"])
@with_manual_time
async def test_no_attempt_fails_when(event, pool, tmp_path):
    async with deployed(tmp_path) as site:
        owner, other = await site.workers(2, mails)
        for engine in (owner, other):
            engine.serve("p", steps=[mail], slots=1)
        await owner.start(mails, workflow_id := id_of(owner), pool, 4, 5)
        await until(lambda: calls.total() >= 2)

        if event == "the server restarts":
            await site.stop_server()
            await site.start_server()
        else:
            await in_time((owner if "owner" in event else other).close(drain=10))

        client = await site.join()
        assert await in_time(client.get(mails, workflow_id).result()) == ["sent"] * 4
        assert list(calls.values()) == [1] * 4


@pytest.mark.parametrize("iterations", range(0, 60, 2))
@with_manual_time
async def test_a_step_worker_that_closes_at_any_moment_fails_no_attempt(iterations, tmp_path):
    async with deployed(tmp_path) as site:
        (owner,), leaving = await site.workers(1, mails), await site.join()
        leaving.serve("p", steps=[mail])
        run = await owner.start(mails, "r", "p", 3, 0)
        for _ in range(iterations):
            await asyncio.sleep(0)

        await leaving.close(drain=10)  # The clock stands still, so no wait of the close runs out.
        owner.serve("p", steps=[mail])

        assert await in_time(run.result()) == ["sent"] * 3
        assert list(calls.values()) == [1] * 3
