"""Limits and rate limits: how many functions run, in which order, and changes at run time."""

from __future__ import annotations

import asyncio
import threading
from typing import Any

import pytest

import fusee
from fusee import Context, Engine, Limit, RateLimit, Retry, UnknownLimit, current_step
from fusee.api.requests import ChangeLimitRequest
from fusee.offline.export import export_sample
from fusee.testing import Faults, Simulator
from sim.harness.engine_group import Group
from tests.support.aio import in_loop, in_loop_ahead, let_pass, spin, until
from tests.support.groups.clusters import replicas
from tests.support.steps import Held

PAIR = Limit("pair", 2)
SINGLE = Limit("single", 1)
TENANT = Limit("tenant", 1)
RATE = RateLimit("rate", 6, per="1m", burst=2)
LIMITS = {"pair": PAIR, "single": SINGLE, "tenant": TENANT, "rate": RATE}

held = Held()
starts: list[tuple[str, float]] = []


@pytest.fixture(autouse=True)
def _nothing_has_run_yet():
    held.__init__()
    starts.clear()


def limits_of(names: str) -> list[Limit | RateLimit]:
    """Read "pair tenant:a" as the limit `pair` and the key "a" of `tenant`."""
    parts = (name.partition(":") for name in names.split())
    return [LIMITS[name].key(key) if key else LIMITS[name] for name, _, key in parts]


@fusee.workflow
async def one_step(ctx: Context, limits: str) -> Any:
    return await ctx.options(limit=limits_of(limits)).step(held, ctx.info.id)


async def work(name: str, seconds: float, failures: int = 0) -> None:
    starts.append((name, asyncio.get_running_loop().time()))
    await asyncio.sleep(seconds)
    if current_step().attempt <= failures:
        raise ConnectionError


@fusee.workflow
async def fan_out(ctx: Context, steps: list[tuple[str, str, float, int]]) -> None:
    retried = ctx.options(retry=Retry(3, initial="5s", factor=1, jitter=0))
    await asyncio.gather(
        *(
            retried.options(limit=limits_of(limits)).step(work, name, seconds, failures)
            for name, limits, seconds, failures in steps
        )
    )


def started() -> str:
    """Return who has started, and how many seconds after the first."""
    return " ".join(f"{name}@{round(at - starts[0][1])}" for name, at in starts)


async def use_of(engine: Any, name: str) -> tuple[int, int, int]:
    """Return the size of a limit, its permits in use, and its waiting attempts."""
    (info,) = (info for info in await engine.limits.list() if info.name == name)
    return info.size, info.in_use, info.waiting


async def start_all(engine: Engine, names: str, limits: str) -> list[fusee.Run[Any]]:
    """Start one run for each letter, and wait until each of their steps has asked for permits."""
    runs = []
    for name in names:
        runs.append(run := await engine.start(one_step, name, limits))
        await until(
            run.describe,
            lambda info: info.id in held.calls or any(op.waits_for_limits for op in info.pending),
        )
    return runs


# ---------------------------------------------------------------- order and timing


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        pytest.param(
            [("a", "pair", 10), ("b", "pair", 20), ("c", "pair", 30), ("d", "pair", 1)],
            "a@0 b@0 c@10 d@20",
            id="first come, first served",
        ),
        pytest.param(
            [("a", "tenant:x", 10), ("b", "tenant:x", 1), ("c", "tenant:y", 1), ("d", "tenant", 1)],
            "a@0 c@0 d@0 b@10",
            id="each key has the whole size",
        ),
        pytest.param(
            [("a", "tenant:x", 10), ("b", "single tenant:x", 1), ("c", "single tenant:y", 5)],
            "a@0 c@0 b@10",
            id="a waiter holds nothing",
        ),
        pytest.param(
            [("a", "single pair", 10), ("b", "pair single", 10), ("c", "single single pair", 1)],
            "a@0 b@10 c@20",
            id="the order in which limits are named does not matter",
        ),
        pytest.param(
            [(name, "rate", 100) for name in "abcde"],
            "a@0 b@0 c@10 d@20 e@30",
            id="a burst, then the rate",
        ),
        pytest.param(
            [("a", "single", 100), *((name, "single rate", 0) for name in "bcde")],
            "a@0 b@100 c@100 d@110 e@120",
            id="tokens do not pile up behind another limit",
        ),
        pytest.param(
            [("a", "single", 1, 1), ("b", "single", 2)],
            "a@0 b@1 a@6",
            id="a step holds no permit between attempts",
        ),
        pytest.param([("a", "rate", 0, 2)], "a@0 a@5 a@10", id="retries take tokens"),
        pytest.param(
            [("a", "rate", 0, 2), ("b", "rate", 0)], "a@0 b@0 a@10 a@20", id="retries wait for them"
        ),
    ],
)
def test_attempts_start_when_their_limits_allow(steps, expected):
    async def scenario(sim):
        await sim.engine.run(fan_out, "a", [(*step, 0)[:4] for step in steps])
        assert {(info.in_use, info.waiting) for info in await sim.engine.limits.list()} == {(0, 0)}

    Simulator([fan_out]).run(scenario)

    assert started() == expected


def test_a_timeout_does_not_count_the_wait_for_a_permit():
    @fusee.step(limit=SINGLE, timeout="20s", heartbeat="20s")
    async def slow() -> None:
        await asyncio.sleep(15)

    @fusee.workflow
    async def three(ctx: Context) -> float:
        began = ctx.now()
        await asyncio.gather(*(ctx.step(slow) for _ in range(3)), ctx.options(limit=[]).step(slow))
        return (ctx.now() - began).total_seconds()

    async def scenario(sim):
        assert round(await sim.engine.run(three, "a")) == 45

    Simulator([three]).run(scenario)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_crashes_and_evictions_neither_exceed_a_limit_nor_leak_a_permit(seed):
    mixes = ["pair", "pair tenant:x", "tenant:x rate", "single pair", "rate:k tenant:y"]
    steps = [(str(n), mixes[n % 5], n % 3, n % 2) for n in range(10)]

    async def scenario(sim):
        runs = [await sim.engine.start(fan_out, name, steps) for name in "ab"]
        await sim.engine.limits.set(PAIR, 1)
        await sim.advance("20s")
        await sim.engine.limits.set(PAIR, 3)
        for run in runs:
            await run.result()
        assert await use_of(sim.engine, "pair") == (3, 0, 0)
        assert len([row async for row in sim.engine.runs()]) == 2

    # The simulator's own checker counts the functions.
    Simulator([fan_out], seed=seed, faults=Faults(crash=0.1, evict=0.3)).run(scenario)


# ---------------------------------------------------------------- ends of attempts


@pytest.mark.parametrize("verb", ["cancel", "terminate", "pause"])
@in_loop
async def test_a_waiting_step_leaves_the_queue_at_once_and_never_runs(verb):
    async with Engine.open(":memory:", workflows=[one_step]) as engine:
        _, second, third = await start_all(engine, "abc", "single")
        assert (await second.describe()).pending[0].waits_for_limits == ["single"]

        await getattr(second, verb)()
        await until(lambda: use_of(engine, "single"), lambda found: found == (1, 1, 1))
        held.give("a")
        await held.called("c")
        held.give("c")
        await third.result()

        assert held.calls == ["a", "c"]
        assert await use_of(engine, "single") == (1, 0, 0)


@in_loop
async def test_a_step_that_is_cancelled_while_it_waits_for_a_thread_returns_its_permit():
    @fusee.workflow
    async def unlimited(ctx: Context) -> Any:
        return await ctx.step(held, "first")

    async with Engine.open(":memory:", workflows=[one_step, unlimited], async_steps=1) as engine:
        await engine.start(unlimited, "first")
        await held.called("first")
        run = await engine.start(one_step, "a", "single")
        await until(lambda: use_of(engine, "single"), lambda found: found == (1, 1, 0))

        await run.terminate()

        assert await use_of(engine, "single") == (1, 0, 0)
        held.give("first")


@in_loop_ahead
async def test_a_thread_that_outlives_its_timeout_keeps_its_permit(loop):
    may_return, calls = threading.Event(), []

    @fusee.step(limit=SINGLE, timeout="1h", retry=Retry(2, initial=0))
    def stubborn() -> int:
        calls.append(current_step().attempt)
        may_return.wait()
        return len(calls)

    @fusee.workflow
    async def flow(ctx: Context) -> int:
        return await ctx.step(stubborn)

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        await until(lambda: bool(calls) and engine.runtime.runner.running[0].timer is not None)

        let_pass(3601)
        await until(lambda: use_of(engine, "single"), lambda found: found == (1, 1, 1))
        await spin()

        assert calls == [1]
        may_return.set()
        assert await run.result() == 2


@fusee.step(process=True, limit=[SINGLE, RateLimit("workers", 1000, burst=1)])
def in_worker(number: int) -> int:
    return number


@pytest.mark.real
@in_loop
async def test_steps_in_worker_processes_take_and_return_permits():
    @fusee.workflow
    async def flow(ctx: Context) -> list[int]:
        return list(await asyncio.gather(*(ctx.step(in_worker, n) for n in range(3))))

    async with Engine.open(":memory:", workflows=[flow], step_processes=2) as engine:
        assert await engine.run(flow, "a") == [0, 1, 2]
        assert await use_of(engine, "single") == (1, 0, 0)


# ---------------------------------------------------------------- definitions


@pytest.mark.parametrize(
    ("make", "error"),
    [
        (lambda: Limit("", 1), ValueError),
        (lambda: Limit("a", 0), ValueError),
        (lambda: Limit("a", 1.5), ValueError),
        (lambda: Limit("a", True), ValueError),
        (lambda: RateLimit("a", 1, per=0), ValueError),
        (lambda: RateLimit("a", 1, per="minute"), ValueError),
        (lambda: RateLimit("a", 1, burst=0), ValueError),
        (lambda: PAIR.key(None), TypeError),
        (lambda: PAIR.key("a").key("b"), ValueError),
        (lambda: fusee.step(limit=3), TypeError),
        (lambda: fusee.step(limit="pair"), TypeError),
        (lambda: fusee.step(limit=[PAIR, Limit("pair", 3)]), ValueError),
        (lambda: Engine.open(":memory:", workflows=[], limits=[2]), TypeError),
    ],
)
def test_a_wrong_definition_is_refused(make, error):
    with pytest.raises(error):
        make()


@pytest.mark.parametrize("other", [Limit("pair", 3), RateLimit("pair", 2), Limit("workers", 1)])
def test_a_second_definition_of_a_name_is_refused_when_the_engine_opens(other):
    with pytest.raises(ValueError, match=f"limit '{other.name}' is defined both as"):
        Engine.open(":memory:", workflows=[one_step], limits=[other])


@in_loop
async def test_a_second_definition_that_turns_up_later_is_logged_and_the_first_applies(caplog):
    @fusee.workflow
    async def greedy(ctx: Context) -> None:
        wide = ctx.options(limit=Limit("single", 50))
        await asyncio.gather(wide.step(held, "a"), wide.step(held, "b"))

    async with Engine.open(":memory:", workflows=[greedy], drain=0) as engine:
        await engine.start(greedy, "a")
        await held.called("a")

        assert await use_of(engine, "single") == (1, 1, 1)
        assert caplog.text.count("defined both as 1 at a time and as 50 at a time") == 1


# ---------------------------------------------------------------- changes


@in_loop
async def test_lowering_lets_running_attempts_finish_and_raising_starts_waiting_ones():
    async with Engine.open(":memory:", workflows=[one_step], drain=0) as engine:
        runs = await start_all(engine, "abcde", "pair")

        await engine.limits.set(PAIR, 0)
        held.give("a")
        await runs[0].result()
        assert (held.running, await use_of(engine, "pair")) == (["b"], (0, 1, 3))

        await engine.limits.set("pair", 3)
        await held.called("d")
        assert held.running == ["b", "c", "d"]

        await engine.limits.reset(PAIR)
        assert await use_of(engine, "pair") == (2, 3, 1)


def test_a_new_rate_applies_to_waiting_attempts_and_gives_no_new_burst():
    async def scenario(sim):
        run = await sim.engine.start(fan_out, "a", [(name, "rate", 0, 0) for name in "abcdef"])
        await sim.advance("10.1s")
        await sim.engine.limits.set(RATE, 1, per="2s")
        await run.result()
        return [info for info in await sim.engine.limits.list() if info.is_changed]

    (info,) = Simulator([fan_out]).run(scenario)

    assert started() == "a@0 b@0 c@10 d@12 e@14 f@16"
    assert (info.kind, info.size, info.per_s, info.burst) == ("rate", 1, 2, 2)
    assert (info.declared_size, info.granted, round(info.waited_s)) == (6, 6, 52)


@pytest.mark.parametrize(
    ("change", "error"),
    [
        (lambda limits: limits.set("pear", 1), UnknownLimit),
        (lambda limits: limits.reset("pear"), UnknownLimit),
        (lambda limits: limits.set(PAIR, 1, per="1s"), UnknownLimit),
        (lambda limits: limits.set(PAIR, -1), ValueError),
        (lambda limits: limits.set(PAIR.key("a"), 1), ValueError),
        (lambda limits: limits.set(RATE, 1, burst=0), ValueError),
    ],
)
def test_a_wrong_change_is_refused(change, error):
    with Engine.open(":memory:", workflows=[one_step]) as engine:
        with pytest.raises(error):
            change(engine.sync.limits)

        assert not any(info.is_changed for info in engine.sync.limits.list())


@in_loop
async def test_a_repeated_request_does_not_undo_a_later_change():
    async with Engine.open(":memory:", workflows=[one_step]) as engine:
        request = ChangeLimitRequest("pair", 5, "first")
        await engine.runtime.client.call(request)
        await asyncio.gather(engine.limits.set(PAIR, 7), engine.limits.set(SINGLE, 8))

        await engine.runtime.client.call(request)

        assert [(await use_of(engine, name))[0] for name in ("pair", "single")] == [7, 8]


@in_loop
async def test_changes_survive_restarts_and_appear_in_no_list_or_export(tmp_path):
    directory = tmp_path / "data"
    for size in (5, 6):
        async with Engine.open(directory, workflows=[fan_out]) as engine:
            await engine.run(fan_out, f"run-{size}", [])
            await engine.limits.set(PAIR, size)
            await engine.limits.set(SINGLE, size)
    async with Engine.open(directory, workflows=[fan_out]) as engine:
        await engine.limits.reset(SINGLE)

    async with Engine.open(directory, workflows=[]) as engine:
        (info,) = await engine.limits.list()
        assert (info.name, info.size, info.declared_size, info.is_changed) == (
            "pair",
            6,
            None,
            True,
        )
        for query in ("", "status = 'completed' OR id = 'x'", "ORDER BY closed DESC"):
            assert [row.id async for row in engine.runs(query, limit=2)] == ["run-6", "run-5"]
        assert (await engine.count()).total == 2
        assert (await engine.count("id != 'x' OR run > 1 GROUP BY workflow")).groups == {
            "fan_out": 2
        }

    assert export_sample(directory, tmp_path / "export", 10).workflows == {"fan_out@1": 2}


@in_loop
async def test_only_committed_changes_reach_the_next_primary():
    group = Group()
    async with group.joined(one_step) as one, group.joined(one_step) as two:
        group.elect(one)
        await group.settle()
        await two.engine.limits.set(PAIR, 4)
        await two.engine.limits.set(PAIR, 5)
        group.pace = lambda: False
        lost = asyncio.ensure_future(one.engine.limits.set(PAIR, 6))
        await until(lambda: bool(one.undecided))
        lost.cancel()

        group.pace = lambda: True
        for primary in (two, one):
            group.elect(primary)
            assert await use_of(one.engine, "pair") == (5, 0, 0)
        await two.engine.limits.set(PAIR, 7)
        assert await use_of(two.engine, "pair") == (7, 0, 0)


@pytest.mark.slow
@in_loop
async def test_a_new_primary_withholds_permits_until_the_old_one_has_stopped_its_functions(
    tmp_path, caplog
):
    async with replicas(tmp_path, one_step) as group:
        old = await group.primary()
        await group.until_connected()
        await group.engines[old].limits.set(PAIR, 1)
        await start_all(group.engines[old], "ab", "pair")
        await held.called("a")
        loop = asyncio.get_running_loop()
        began_s = loop.time()

        await group.hand_over(old, grace_ms=0)
        await until(lambda: len(held.calls) == 2)

        assert held.cancelled == ["a"]
        assert loop.time() - began_s >= 3.3  # The group's quorum and silence timeouts together.
        assert await use_of(group.engines[old], "pair") == (1, 1, 1)
        assert "former primary" not in caplog.text


@pytest.mark.slow
@in_loop
async def test_an_old_primary_warns_of_a_function_that_outlives_its_permit(tmp_path, caplog):
    calls, may_end = [], threading.Event()

    def stubborn() -> None:
        calls.append(True)
        may_end.wait(240)

    @fusee.workflow
    async def flow(ctx: Context) -> None:
        await ctx.options(limit=SINGLE).step(stubborn)

    async with replicas(tmp_path, flow) as group:
        old = await group.primary()
        await group.until_connected()
        for name in "ab":
            await group.engines[old].start(flow, name)
        await until(lambda: calls, every_s=0.01)

        await group.hand_over(old, grace_ms=0)

        await until(lambda: len(calls) == 2, every_s=0.01)
        await until(lambda: "former primary" in caplog.text, every_s=0.01)
        may_end.set()

    assert "a/1 still runs on this former primary" in caplog.text
    assert "[step-outlives-engine]" in caplog.text
