"""A standalone engine serves its own pools."""

import asyncio
import contextlib
import functools
import os
import sys
import threading
import time

import pytest

import fusee
from fusee import Context, Engine, Retry, current_step, workflow
from fusee.executor import pools
from tests.support.aio import in_loop, until
from tests.support.virtual_time import run_in_virtual_time

TOKENS = fusee.Stream[int]("tokens")
calls = []


@pytest.fixture(autouse=True)
def _no_calls():
    calls.clear()


async def double(n: int) -> int:
    return 2 * n


def triple(n: int) -> int:
    return 3 * n


@fusee.step(process=True)
def process_of(n: int) -> tuple[int, str]:
    TOKENS.write_sync(n)
    return os.getpid(), current_step().headers.get("tenant", "")


@fusee.step(pool="heavy", process=True, timeout=0.3)
def spin() -> None:
    while True:
        time.sleep(0.01)


class Tenant:
    def __init__(self, name):
        self.name = name

    async def greet(self, n: int) -> str:
        return f"{self.name} {n}"

    @fusee.step(pool="heavy")
    def declared(self, n: int) -> str:
        return f"{self.name} {n}"

    @staticmethod
    def negate(n: int) -> int:
        return -n


async def wait(seconds: float) -> str:
    calls.append(current_step().key)
    await asyncio.sleep(seconds)
    return "done"


def running(function, **options):
    """Return a workflow that calls one step in the pool "heavy" with its arguments."""

    @workflow(name="one")
    async def one(ctx: Context, args: list):
        return await ctx.options(**{"pool": "heavy", **options}).step(function, *args)

    return one


async def result_of(function, *args, served=None, **options):
    flow = running(function, **options)
    async with Engine.open(":memory:", workflows=[flow]) as engine:
        engine.serve("heavy", steps=[served or function])
        return await (await engine.start(flow, "r", list(args))).result(20)


async def failure_of(function, *args, **options):
    with pytest.raises(fusee.WorkflowFailed) as failed:
        await result_of(function, *args, **options)
    return failed.value.__cause__


ACME = Tenant("acme")


@pytest.mark.parametrize(
    ("function", "expected"),
    [
        (double, 14),
        (triple, 21),
        (Tenant.negate, -7),
        (ACME.greet, "acme 7"),
        (ACME.declared, "acme 7"),
    ],
)
@in_loop
async def test_functions_static_methods_and_methods_are_served(function, expected):
    assert await result_of(function, 7) == expected


@in_loop
async def test_a_call_on_another_object_than_the_served_one_fails():
    error = await failure_of(Tenant("other").greet, 7, served=ACME.greet)

    assert type(error) is TypeError
    assert "another object" in str(error)


@in_loop
async def test_each_object_can_have_a_pool_of_its_own():
    tenants = {name: Tenant(name) for name in ("a", "b")}

    @workflow
    async def both(ctx: Context) -> list[str]:
        return [await ctx.options(pool=name).step(one.greet, 1) for name, one in tenants.items()]

    engine = Engine.open(":memory:", workflows=[both])
    for name, tenant in tenants.items():
        engine.serve(name, steps=[tenant.greet])
    async with engine:
        assert await engine.run(both, "r") == ["a 1", "b 1"]


@in_loop
async def test_a_method_waits_until_its_object_is_served(monkeypatch, caplog):
    monkeypatch.setattr(pools, "UNSERVED_S", 0.05)
    flow = running(ACME.greet)
    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "r", [7])
        await until(lambda: "step-not-served" in caplog.text)

        engine.serve("heavy", steps=[ACME.greet])

        assert await run.result(5) == "acme 7"


@pytest.mark.parametrize("function", [functools.partial(triple), lambda n: n])
@in_loop
async def test_a_step_that_no_step_worker_could_find_fails(function):
    assert type(await failure_of(function, 7, served=triple)) is TypeError


@pytest.mark.parametrize(
    ("names", "options", "error", "text"),
    [
        ((), {"steps": [double]}, ValueError, "at least one pool"),
        (("",), {"steps": [double]}, ValueError, "pool name"),
        ((["a"],), {"steps": [double]}, (TypeError, ValueError), "pool name"),
        (("a",), {"steps": []}, ValueError, "at least one step"),
        (("a",), {"steps": double}, TypeError, "takes a list"),
        (("a",), {"steps": [double], "slots": -1}, ValueError, "from 0 to"),
        (("a",), {"steps": [double], "slots": "4"}, ValueError, "from 0 to"),
        (("a",), {"steps": [ACME.greet, Tenant("b").greet]}, ValueError, "two steps"),
        (("a",), {"steps": [functools.partial(triple, 1)]}, TypeError, "partial"),
        (("a",), {"steps": [fusee.remote_step("x", pool="a")]}, TypeError, "no code"),
    ],
)
def test_bad_arguments_are_refused_at_once(names, options, error, text):
    with pytest.raises(error, match=text):
        Engine.open(":memory:", workflows=[running(double)]).serve(*names, **options)


@in_loop
async def test_a_closed_engine_refuses_to_serve():
    async with Engine.open(":memory:", workflows=[running(double)]) as engine:
        pass
    with pytest.raises(fusee.EngineStopped):
        engine.serve("heavy", steps=[double])


@in_loop
async def test_a_thousand_async_steps_run_at_once_without_a_thread_each():
    all_in, threads = asyncio.Event(), []

    async def meet() -> None:
        calls.append(None)
        if len(calls) == 1000:
            threads.append(threading.active_count())
            all_in.set()
        await all_in.wait()

    @workflow
    async def wide(ctx: Context) -> int:
        return len(await asyncio.gather(*(ctx.options(pool="p").step(meet) for _ in range(1000))))

    async with Engine.open(":memory:", workflows=[wide]) as engine:
        before = threading.active_count()
        engine.serve("p", steps=[meet], slots=1000)

        assert await (await engine.start(wide, "r")).result(30) == 1000
    assert threads[0] <= before + 2


@in_loop
async def test_no_more_steps_run_than_there_are_slots():
    active = []

    def count() -> int:
        active.append(None)
        time.sleep(0.02)
        seen = len(active)
        active.pop()
        return seen

    @workflow
    async def wide(ctx: Context) -> int:
        return max(await asyncio.gather(*(ctx.options(pool="p").step(count) for _ in range(20))))

    async with Engine.open(":memory:", workflows=[wide]) as engine:
        engine.serve("p", steps=[count], slots=3)

        assert await engine.run(wide, "r") == 3


@in_loop
async def test_a_step_process_gets_headers_and_writes_to_streams():
    flow = running(process_of)
    async with Engine.open(":memory:", workflows=[flow]) as engine:
        engine.serve("heavy", steps=[process_of])
        run = await engine.options(headers={"tenant": "acme"}).start(flow, "r", [7])
        pid, tenant = await run.result(30)

        assert (pid != os.getpid(), tenant) == (True, "acme")
        assert [item.value async for item in run.read(TOKENS)] == [7]


@in_loop
async def test_a_step_process_is_killed_after_its_timeout_and_its_slot_is_free_again():
    @workflow
    async def both(ctx: Context) -> int:
        with pytest.raises(fusee.StepTimeout):
            await ctx.step(spin)
        return await ctx.options(pool="heavy").step(triple, 1)

    async with Engine.open(":memory:", workflows=[both]) as engine:
        engine.serve("heavy", steps=[spin, triple])

        assert await (await engine.start(both, "r")).result(30) == 3


async def chatter(count: int) -> list:
    step = current_step()
    for n in range(count):
        await TOKENS.write(n)
    if step.attempt == 1:
        step.heartbeat({"at": count})
        raise ValueError("again")
    return [step.details]


@pytest.mark.parametrize("key", [None, os.urandom(32)], ids=["plain", "encrypted"])
@pytest.mark.parametrize("own_loop", [False, True])
@in_loop
async def test_streams_and_heartbeat_details_reach_the_run(tmp_path, key, own_loop):
    flow = running(chatter, retry=Retry(2, initial=0.001))
    async with Engine.open(tmp_path, workflows=[flow], key=key) as engine:
        engine.serve("heavy", steps=[chatter], own_loop=own_loop)
        run = await engine.start(flow, "r", [3000])

        assert await run.result(30) == [{"at": 3000}]
        entries = [one async for one in run.read(TOKENS)]
        assert [one.value for one in entries[-3000:]] == list(range(3000))


async def beat(count: int) -> str:
    for _ in range(count):
        current_step().heartbeat()
        await asyncio.sleep(0.05)
    await asyncio.sleep(0 if count else 30)
    return "alive"


@in_loop
async def test_heartbeats_keep_an_attempt_alive_and_their_absence_fails_it():
    assert await result_of(beat, 20, heartbeat=0.6) == "alive"
    assert type(await failure_of(beat, 0, heartbeat=0.1)) is fusee.HeartbeatTimeout


@pytest.mark.parametrize("own_loop", [False, True])
@in_loop
async def test_a_cancellation_reaches_the_function(own_loop):
    flow = running(wait)
    async with Engine.open(":memory:", workflows=[flow]) as engine:
        engine.serve("heavy", steps=[wait], own_loop=own_loop)
        run = await engine.start(flow, "r", [60])
        await until(lambda: calls)
        await run.cancel()

        with pytest.raises(fusee.WorkflowCancelled):
            await run.result(5)


@in_loop
async def test_a_limit_and_interceptors_apply():
    seen = []

    class Noting(fusee.Interceptor):
        @contextlib.contextmanager
        def step(self, step):
            seen.append("in")
            yield
            seen.append("out")

    @workflow
    async def wide(ctx: Context) -> None:
        limited = ctx.options(pool="p", limit=fusee.Limit("one", 1))
        await asyncio.gather(*(limited.step(wait, 0.01) for _ in range(3)))

    async with Engine.open(":memory:", workflows=[wide], interceptors=[Noting()]) as engine:
        engine.serve("p", steps=[wait], slots=3)
        await engine.run(wide, "r")

    assert seen == ["in", "out"] * 3


@in_loop
async def test_a_step_that_nothing_takes_fails_once_with_pool_timeout():
    began = time.monotonic()
    error = await failure_of(
        wait, 0, pool="private:gone", pool_timeout=0.1, retry=Retry(5, initial=9)
    )

    assert type(error) is fusee.PoolTimeout
    assert "private:gone" in str(error)
    assert not calls
    assert time.monotonic() - began < 5


def test_pool_timeout_does_not_count_while_the_function_runs(tmp_path):
    flow = running(wait, pool_timeout=0.1)

    async def work(engine):
        engine.serve("heavy", steps=[wait])
        return await engine.run(flow, "r", [0.3])

    assert run_in_virtual_time(work, tmp_path, flow) == "done"


@in_loop
async def test_pool_timeout_does_not_count_while_a_new_broker_withholds_old_steps(tmp_path):
    flow, web = running(wait, pool_timeout=0.5), fusee.WebConfig(step_lease="1s")
    async with Engine.open(tmp_path, workflows=[flow], web=web) as engine:
        await engine.start(flow, "r", [0])
    async with Engine.open(tmp_path, workflows=[flow], web=web) as engine:
        engine.serve("heavy", steps=[wait])

        assert await engine.get(flow, "r").result(20) == "done"


@in_loop
async def test_a_private_pool_has_no_metrics():
    flow = running(double, pool="private:a")
    async with Engine.open(":memory:", workflows=[flow]) as engine:
        engine.serve("heavy", "private:a", steps=[double])
        await engine.run(flow, "r", [1])

        assert list(engine.runtime.local.broker.usage()) == ["heavy"]


@in_loop
async def test_closing_records_a_step_that_ends_within_the_drain(tmp_path):
    flow = running(wait)
    async with Engine.open(tmp_path, workflows=[flow]) as engine:
        engine.serve("heavy", steps=[wait])
        await engine.start(flow, "r", [0.3])
        await until(lambda: calls)
    async with Engine.open(tmp_path, workflows=[flow]) as engine:
        assert await engine.get(flow, "r").result(5) == "done"

    assert len(calls) == 1


@in_loop
async def test_closing_cuts_off_a_longer_step_in_time_and_it_runs_again(tmp_path, caplog):
    async def once_long() -> int:
        calls.append(None)
        await asyncio.sleep(60 if len(calls) == 1 else 0)
        return current_step().attempt

    flow, web = running(once_long), fusee.WebConfig(step_lease="1s")
    async with Engine.open(tmp_path, workflows=[flow], drain=0.2) as engine:
        engine.serve("heavy", steps=[once_long])
        await engine.start(flow, "r", [])
        await until(lambda: calls)
    assert "step-cut-off" in caplog.text
    async with Engine.open(tmp_path, workflows=[flow], web=web) as engine:
        engine.serve("heavy", steps=[once_long])

        assert await engine.get(flow, "r").result(20) == 1


@in_loop
async def test_a_function_that_ignores_its_timeout_keeps_its_slot_and_the_engine_goes_on():
    began, release = threading.Event(), threading.Event()

    def hang() -> None:
        began.set()
        release.wait(300)

    async def has_begun() -> bool:
        return began.is_set()

    @workflow
    async def both(ctx: Context) -> int:
        errors = []
        while not await ctx.step(has_begun):  # On a busy machine, a timeout can precede the call.
            with pytest.raises((fusee.StepTimeout, fusee.PoolTimeout)) as raised:
                await ctx.options(pool="p", timeout=0.05, pool_timeout=0.2).step(hang)
            errors.append(raised.type)
        assert fusee.StepTimeout in errors
        with pytest.raises(fusee.PoolTimeout):
            await ctx.options(pool="p", pool_timeout=0.2).step(triple, 1)
        await ctx.wait_for("released")
        return await ctx.options(pool="p").step(triple, 1)

    async with Engine.open(":memory:", workflows=[both]) as engine:
        engine.serve("p", steps=[hang, triple])
        run = await engine.start(both, "r")
        await until(run.describe, lambda info: "released" in [one.name for one in info.pending])
        release.set()
        await run.signal("released")

        assert await run.result(20) == 3


def leave() -> None:
    sys.exit(3)


@in_loop
async def test_an_exit_in_a_thread_fails_only_its_step():
    assert (await failure_of(leave)).type.endswith("SystemExit")


def test_an_engine_of_synchronous_code_serves_from_the_callers_thread():
    flow = running(triple)
    with Engine.open(":memory:", workflows=[flow]) as engine:
        engine.serve("heavy", steps=[triple])

        assert engine.sync.start(flow, "r", [2]).result(10) == 6


def test_a_second_declaration_replaces_the_first_and_warns(caplog):
    def resize() -> None: ...

    fusee.step(pool="a")(resize)
    fusee.step(pool="a")(resize)
    fusee.step(pool="c")(functools.wraps(resize)(lambda: None))
    assert not caplog.text

    fusee.step(pool="b")(resize)

    assert "step-declared-twice" in caplog.text
    assert "ctx.options" in caplog.text
    assert fusee.sdk.step.spec_of(resize).pool == "b"
