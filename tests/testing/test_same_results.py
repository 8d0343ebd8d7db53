"""A program sees the same in the simulator as on a real engine."""

import asyncio
import threading
from concurrent.futures import ProcessPoolExecutor

import pytest

from fusee import Context, Engine, Signal, Stream, workflow
from fusee.testing import Faults, Simulator

texts = Stream[str]("texts")
go = Signal[None]("go")


@workflow
async def reindex(ctx: Context, text: str) -> str:
    await texts.write(text)
    if text == "first":
        await ctx.wait_for(go)
    return text


async def read_all(run):
    return [item.value async for item in run.read(texts, restarts=False)]


async def begun(engine):
    run = await engine.options(debounce="1ms").start(reindex, "a", "first")
    async for _ in run.read(texts, restarts=False):
        break
    return run


async def debounced_before_the_run(engine):
    runs = [await engine.options(debounce="1h").start(reindex, "a", one) for one in "bc"]
    runs.append(await engine.options(debounce="1ms").start(reindex, "a", "d"))
    return [(run.ordinal, await run.result()) for run in runs]


async def debounced_during_the_run(engine):
    first = await begun(engine)
    later = [await engine.options(debounce="1ms").start(reindex, "a", one) for one in "bc"]
    waits = asyncio.gather(*(run.result() for run in (first, *later)))
    await first.signal(go)
    return await waits


async def read_behind_the_open_run(engine):
    first = await begun(engine)
    later = await engine.options(debounce="1ms").start(reindex, "a", "b")
    items = asyncio.ensure_future(read_all(later))
    with pytest.raises(TimeoutError):
        await later.result(timeout="10ms")
    await first.signal(go)
    return await items


async def debounced_from_a_thread(engine):
    await begun(engine)

    def view():
        run = engine.sync.options(debounce="1ms").start(reindex, "a", "b")
        run.signal(go)
        return run.result()

    return await asyncio.to_thread(view)


async def an_error_in_a_thread(engine):
    (error,) = await asyncio.gather(asyncio.to_thread(int, "a"), return_exceptions=True)
    return type(error)


@pytest.mark.parametrize(
    ("program", "expected"),
    [
        (debounced_before_the_run, [(1, "d")] * 3),
        (debounced_during_the_run, ["first", "c", "c"]),
        (read_behind_the_open_run, ["b"]),
        (debounced_from_a_thread, "b"),
        (an_error_in_a_thread, ValueError),
    ],
)
def test_a_program_gets_the_same_result_on_both(program, expected):
    async def on_an_engine():
        async with Engine.open(":memory:", workflows=[reindex]) as engine:
            return await program(engine)

    async def scenario(sim):
        return await program(sim.engine)

    assert asyncio.run(on_an_engine()) == expected
    for seed in range(6):
        faults = Faults(crash=0.04 * seed)
        assert Simulator([reindex], seed=seed, faults=faults).run(scenario) == expected, seed


async def signal_that_ends_the_run(engine):
    await begun(engine)
    later = await engine.options(debounce="1ms").start(reindex, "a", "first")
    await engine.get(reindex, "a").signal(go)
    with pytest.raises(TimeoutError):
        await later.result(timeout="1m")


async def result_of_the_newest_run(engine):
    first = await begun(engine)
    await engine.options(debounce="1ms").start(reindex, "a", "b")
    result = asyncio.ensure_future(engine.get(reindex, "a").result())
    await asyncio.sleep(60)
    await first.signal(go)
    assert await result == "first"


@pytest.mark.parametrize("program", [signal_that_ends_the_run, result_of_the_newest_run])
def test_a_call_that_a_crash_repeats_does_not_reach_the_next_run(program):
    async def scenario(sim):
        await program(sim.engine)

    for seed in range(12):
        Simulator([reindex], seed=seed, faults=Faults(crash=0.3)).run(scenario)


def test_a_function_for_a_thread_runs_in_the_thread_of_the_test_without_a_loop():
    def where():
        with pytest.raises(RuntimeError, match="no running event loop"):
            asyncio.get_running_loop()
        return threading.current_thread()

    async def scenario(sim):
        return await asyncio.to_thread(where)

    assert Simulator([reindex]).run(scenario) is threading.current_thread()


def test_a_function_that_hides_an_endless_wait_does_not_hide_the_failure():
    async def scenario(sim):
        await begun(sim.engine)
        result = sim.engine.sync.get(reindex, "a").result
        await asyncio.gather(asyncio.to_thread(result), return_exceptions=True)

    with pytest.raises(AssertionError, match="a/1 of reindex waits for"):
        Simulator([reindex]).run(scenario)


def test_a_pool_of_processes_is_refused():
    async def scenario(sim):
        await asyncio.get_running_loop().run_in_executor(pool, int)

    with ProcessPoolExecutor(1) as pool, pytest.raises(AssertionError, match="a subprocess"):
        Simulator([reindex]).run(scenario)
