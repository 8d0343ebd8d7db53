"""Large results that wait for a turn or for the disk use bounded memory, and finish."""

from __future__ import annotations

import asyncio
import hashlib
import tracemalloc
from collections.abc import Coroutine, Generator
from pathlib import Path
from typing import Any

import pytest

from fusee import Context, Engine, Signal, workflow
from fusee.base.limits import MIB, STOP_STEPS_BYTES, STORE_BEHIND_S_MAX
from fusee.engine.commit_log import Pressure
from fusee.io.host.environment import Environment
from fusee.runtime.backends.standalone import open_memory_backend
from fusee.sdk.registry import Registry
from tests.support.aio import in_loop, spin, until
from tests.support.memory_worlds import HeldLog, ManualClock, World, opened
from tests.support.steps import Held

COUNT = 64
calls: list[int] = []
go: Signal[None] = Signal[None]("go")
held = Held()


async def at_once(number: int) -> str:
    calls.append(number)
    return "x" * MIB


async def later(number: int) -> str:
    await asyncio.sleep(0)
    return "x" * 3_100_000


def in_thread(number: int) -> str:
    return "x" * 3_100_000


@workflow
async def gathers(ctx: Context, step: str) -> int:
    function: Any = {"at_once": at_once, "later": later, "in_thread": in_thread}[step]
    return sum(map(len, await asyncio.gather(*(ctx.step(function, n) for n in range(COUNT)))))


@workflow
async def asks_for_much(ctx: Context) -> None:
    """One turn after another that appends, without any function."""
    for number in range(COUNT):
        # Unrelated arguments, because similar ones would be stored as small differences.
        unrelated = hashlib.shake_128(bytes([number])).hexdigest(MIB // 2)
        ctx.options(read_only=True).step(held, unrelated)
        await ctx.wait_for(go)
    await ctx.wait_for(go)


@workflow
async def ends(ctx: Context) -> None:
    pass


class Woken:
    """Awaits something, and counts how often that is woken."""

    def __init__(self, awaited: Coroutine[Any, Any, Any]) -> None:
        self.count = 0
        self._awaited = awaited

    def __await__(self) -> Generator[Any, Any, Any]:
        """Go on with it, one wake-up after the other."""
        steps = self._awaited.__await__()
        while True:
            try:
                waits_for = next(steps)
            except StopIteration as end:
                return end.value
            yield waits_for
            self.count += 1


@pytest.fixture(autouse=True)
def _fresh() -> None:
    calls.clear()


def weight(world: World) -> int:
    return world.node.tickets.bytes_uncommitted


async def write_all(storage: HeldLog, run: asyncio.Future[Any]) -> None:
    while not run.done():
        await spin(1)
        if storage.held:
            storage.release()


@in_loop
async def test_no_function_starts_while_too_many_results_wait_and_all_run_in_the_end() -> None:
    storage = HeldLog()
    async with opened(gathers, storage=storage) as world:
        run = asyncio.ensure_future(world.engine.run(gathers, "w", "at_once"))
        await world.settle()
        storage.release()  # The start, and that steps were called.
        await spin(50)
        await world.settle()

        limit = STOP_STEPS_BYTES // MIB
        assert len(calls) <= 2 * limit + 2, "once more what waits for its turn"
        assert world.node.pressure is Pressure.STOP_STEPS
        assert weight(world) <= STOP_STEPS_BYTES + 2 * MIB

        await write_all(storage, run)

        assert await run == COUNT * MIB
        assert sorted(calls) == list(range(COUNT))
        assert world.node._bytes_arrived == 0
        await world.settle()
        assert world.node.pressure is Pressure.NONE


@in_loop
async def test_no_turn_is_run_while_too_much_waits_for_the_disk() -> None:
    storage = HeldLog()
    async with opened(asks_for_much, storage=storage) as world:
        started = asyncio.ensure_future(world.engine.start(asks_for_much, "w"))
        await world.settle()
        storage.release()
        await started
        signals = [
            asyncio.ensure_future(world.engine.get("", "w").signal(go, None)) for _ in range(COUNT)
        ]
        await until(lambda: weight(world) > STOP_STEPS_BYTES)
        await spin(200)

        assert STOP_STEPS_BYTES < weight(world) <= STOP_STEPS_BYTES + 2 * MIB
        assert world.core.ready, "a turn waits"
        iterations = world.engine.runtime.pump.iterations
        await spin(20)
        assert world.engine.runtime.pump.iterations == iterations, "nobody turns meanwhile"

        def all_ran() -> bool:
            return len(held.calls) == COUNT and weight(world) == 0

        await write_all(storage, asyncio.ensure_future(until(all_ran)))
        await asyncio.gather(*signals)


@in_loop
async def test_who_waits_for_room_is_left_alone_until_there_is_some() -> None:
    """Waking thousands after each turn would slow down the work that makes room."""
    async with opened(ends) as world:
        world.node.slow(True)
        starting = Woken(world.engine.start(ends, "w"))
        started = asyncio.ensure_future(starting)
        for _ in range(20):
            world.engine.runtime.pump.wake()
            await spin(2)
        assert not started.done()
        assert starting.count == 0

        world.node.slow(False)

        assert (await started).started_by_me


@in_loop
async def test_results_that_nobody_will_be_handed_weigh_nothing() -> None:
    @workflow(hold_on=(ValueError,))
    async def is_held(ctx: Context) -> None:
        first, _ = ctx.step(at_once, 1), ctx.step(at_once, 2)
        await first
        raise ValueError

    async with opened(is_held) as world:
        await world.engine.start(is_held, "w")
        await world.settle()

        assert world.held("w") is not None
        assert world.node._bytes_arrived == 0


@in_loop
async def test_the_newest_batches_kept_in_memory_have_a_bound_of_bytes() -> None:
    async with opened(gathers) as world:
        await world.engine.run(gathers, "w", "at_once")

        kept = world.node.read(world.node.committed_op, 64 * MIB)
        assert kept, "the newest batch is always there"
        assert world.node._decided._bytes <= 16 * MIB


@in_loop
async def test_the_run_store_gets_what_memory_wrote_at_once_however_much_that_is() -> None:
    async with Engine.open(":memory:", workflows=[gathers]) as engine:
        await engine.run(gathers, "w", "at_once")

        assert (await engine.count("status = 'completed'")).total == 1


@pytest.mark.slow
@pytest.mark.parametrize("step", ["later", "in_thread"])
def test_a_gather_of_large_results_takes_little_more_than_they_and_their_journal(
    step: str, tmp_path: Path
) -> None:
    async def main() -> None:
        async with Engine.open(tmp_path, workflows=[gathers]) as engine:
            assert await engine.run(gathers, "w", step) == COUNT * 3_100_000

    tracemalloc.start()
    try:
        asyncio.run(main())
        peak_bytes = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()

    results_bytes = COUNT * 3_100_000
    encoder_slack_bytes = results_bytes // 2  # Reserved for payloads, and never touched.
    assert peak_bytes <= 2 * results_bytes + encoder_slack_bytes + STOP_STEPS_BYTES


@in_loop
async def test_new_work_does_not_wait_for_a_store_that_was_replaced() -> None:
    clock = ManualClock()
    environment = Environment(clock=clock)
    async with Engine(open_memory_backend, Registry([ends]), environment=environment) as engine:
        runtime: Any = engine.runtime
        await engine.run(ends, "a")
        runtime.feeder.tick()
        clock.now_us += int((STORE_BEHIND_S_MAX + 1) * 1e6)
        runtime.feeder.tick()
        assert runtime.core.log.pressure is Pressure.NO_NEW_WORK

        runtime.feeder.close(is_replaced=True)

        assert runtime.core.log.pressure is Pressure.NONE
