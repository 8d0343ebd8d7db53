"""What an interceptor sees, and that it cannot change a run (IC-1, IC-2)."""

from __future__ import annotations

import asyncio
import threading
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import partial

import pytest

import fusee
from fusee import Context, Engine, Interceptor, Retry, workflow
from fusee.testing import Faults, Replayer, Simulator
from tests.embed.hooks import tenants
from tests.embed.hooks.tenants import INTERCEPTORS, WORKFLOWS, family, go, setting, tenant
from tests.support.aio import in_loop, until


class Recorder(Interceptor):
    def __init__(self, events=None, label=""):
        self.events, self.label = [] if events is None else events, label

    @contextmanager
    def block(self, what):
        self.events.append(f"{self.label}{what}")
        try:
            yield
        except BaseException as error:
            self.events.append(f"{self.label}{what}: {type(error).__name__}")
            raise
        self.events.append(f"{self.label}{what}: ok")


class Starts(Recorder):
    def start(self, start):
        return self.block(f"start {start.workflow} {start.id}")


class Steps(Recorder):
    def step(self, step):
        return self.block(f"{step.name} {step.key} #{step.attempt}")


class Runs(Recorder):
    @contextmanager
    def run(self, run):
        error = None
        try:
            yield
        except Exception as raised:
            error = type(raised).__name__
        self.events.append((run.id, run.ordinal, run.is_replaying, run.has_ended, error))


def flaky() -> str:
    if fusee.current_step().attempt == 1:
        raise ConnectionError("secret")
    return "paid"


async def flaky_task() -> str:
    await asyncio.sleep(0)
    return flaky()


@workflow
async def pay(ctx: Context, is_async: bool = True) -> str:
    retrying = ctx.options(name="pay", retry=Retry(2, initial=0.001))
    return await retrying.step(flaky_task if is_async else flaky)


@workflow(hold_on=(KeyError,))
async def obeys(ctx: Context) -> str:
    ctx.on_query("any")(lambda: 1)
    word = await ctx.wait_for(go)
    if error := {"fail": ValueError, "hold": KeyError}.get(word):
        raise error
    return word


def open_engine(*interceptors, path=":memory:", workflows=(pay, obeys)):
    return Engine.open(path, workflows=workflows, interceptors=interceptors, deploy_check=False)


@pytest.mark.parametrize("is_async", [True, False])
@in_loop
async def test_each_attempt_has_nested_blocks_that_see_its_error(is_async):
    events = []
    async with open_engine(Steps(events, "outer "), Steps(events, "inner ")) as engine:
        assert await engine.run(pay, "p", is_async) == "paid"

    assert events == [
        *("outer pay p/1/1 #1", "inner pay p/1/1 #1"),
        *("inner pay p/1/1 #1: ConnectionError", "outer pay p/1/1 #1: ConnectionError"),
        *("outer pay p/1/1 #2", "inner pay p/1/1 #2"),
        *("inner pay p/1/1 #2: ok", "outer pay p/1/1 #2: ok"),
    ]


@in_loop
async def test_threads_awaitables_and_start_functions_run_inside_their_blocks():
    @workflow
    async def flow(ctx: Context) -> list[str]:
        return [
            await ctx.step(tenants.in_thread),
            await ctx.step("lambda", lambda: tenants.in_task()),  # noqa: PLW0108
            await ctx.await_completion("ask", str, lambda completion: fusee.Answer(tenant.get())),
        ]

    async with open_engine(*INTERCEPTORS, workflows=[flow]) as engine:
        assert await engine.options(headers={"tenant": "acme"}).run(flow, "f") == ["acme"] * 3


@pytest.mark.real
@in_loop
async def test_a_step_process_has_the_interceptors_that_can_be_pickled(caplog):
    @workflow
    async def flow(ctx: Context) -> list[str]:
        return [await ctx.step(tenants.in_process) for _ in range(2)]

    async with open_engine(Steps(threading.Lock()), *INTERCEPTORS, workflows=[flow]) as engine:
        seen = await engine.options(headers={"tenant": "acme"}).run(flow, "f")

    assert seen == ["in_process acme"] * 2
    assert caplog.text.count("run without the interceptor Steps, which cannot be pickled") == 1


@in_loop
async def test_the_block_of_a_start_sees_its_refusal():
    async with open_engine(starts := Starts()) as engine:
        await engine.start(obeys, "o")
        with pytest.raises(fusee.AlreadyRunning):
            await engine.start(obeys, "o")

    assert starts.events[1::2] == ["start obeys o: ok", "start obeys o: AlreadyRunning"]


@in_loop
async def test_an_interceptor_that_raises_refuses_a_start():
    class Refusing(Interceptor):
        def start(self, start):
            raise PermissionError("no tenant")

    async with open_engine(starts := Starts(), Refusing()) as engine:
        with pytest.raises(PermissionError, match="no tenant"):
            await engine.start(obeys, "o")

        assert await engine.count() == 0
    assert starts.events[-1] == "start obeys o: PermissionError"


@pytest.mark.stays("how often a run is loaded")
@in_loop
async def test_the_blocks_of_a_run_report_its_end_and_its_error_once(tmp_path):
    runs = Runs()
    async with open_engine(runs, path=tmp_path) as engine:
        await (await engine.start(obeys, "failed")).query("any")
    async with open_engine(runs, path=tmp_path) as engine:
        failed = engine.get(obeys, "failed")
        await failed.signal(go, "fail")
        with pytest.raises(fusee.WorkflowFailed):
            await failed.result()
        await failed.query("any")
        await (await engine.signal_with_start(obeys, "done", go, "ok")).result()
        held = await engine.signal_with_start(obeys, "held", go, "hold")
        await until(held.describe, lambda info: info.held is not None, every_s=0.001)

    assert runs.events == [
        ("failed", 1, False, False, None),
        ("failed", 1, True, True, "ValueError"),
        ("failed", 1, True, False, None),
        ("done", 1, False, True, None),
        ("held", 1, False, False, "KeyError"),
    ]


@pytest.mark.parametrize("error", [RuntimeError, asyncio.CancelledError, SystemExit])
@pytest.mark.parametrize("when", ["before", "after"])
@in_loop
async def test_any_other_error_is_logged_without_its_text_and_changes_nothing(when, error, caplog):
    secret = "the-secret"

    class Broken(Interceptor):
        @contextmanager
        def run(self, _):
            if when == "after":
                with suppress(Exception):
                    yield
            raise error(secret)

        step = run
        start = run if when == "after" else Interceptor.start

    async with open_engine(steps := Steps(), Broken()) as engine:
        assert await engine.run(pay, "p") == "paid"

    assert steps.events[1::2] == ["pay p/1/1 #1: ConnectionError", "pay p/1/1 #2: ok"]
    assert f"Broken.step raised {error.__name__} for p/1/1, which goes on" in caplog.text
    assert f"Broken.run raised {error.__name__} for p, which goes on" in caplog.text
    assert secret not in caplog.text


@in_loop
async def test_a_block_cannot_suppress_an_error():
    class Suppressing(Interceptor):
        def run(self, _):
            return suppress(Exception)

        start = step = run

    async with open_engine(Suppressing()) as engine:
        assert await engine.run(pay, "p") == "paid"
        with pytest.raises(fusee.AlreadyFinished):
            await engine.start(pay, "p")
        with pytest.raises(fusee.WorkflowFailed):
            await (await engine.signal_with_start(obeys, "o", go, "fail")).result()


@in_loop
async def test_the_block_of_a_run_is_no_workflow_code():
    seen = set()

    class Curious(Interceptor):
        @contextmanager
        def run(self, run):
            seen.add((fusee.current_context(), asyncio._get_running_loop()))
            yield
            seen.add((fusee.current_context(), asyncio._get_running_loop()))

    async with open_engine(Curious()) as engine:
        await asyncio.gather(*(engine.run(pay, name) for name in "abc"))

    assert seen == {(None, None)}


@in_loop
async def test_interceptors_are_added_and_removed_while_a_run_is_open(tmp_path):
    @workflow
    async def flow(ctx: Context) -> list[str]:
        seen = []
        ctx.on_query("count")(lambda: len(seen))
        for _ in range(3):
            await ctx.wait_for(go)
            seen.append(await ctx.step("tenant", lambda: tenant.get("unset")))
        return seen

    for count, interceptors in enumerate([(), INTERCEPTORS, ()], start=1):
        async with open_engine(*interceptors, path=tmp_path, workflows=[flow]) as engine:
            view = engine.options(on_conflict="use_existing", headers={"tenant": "acme"})
            run = await view.signal_with_start(flow, "f", go, "")
            await until(
                partial(run.query, "count"), lambda seen, count=count: seen >= count, every_s=0.001
            )
            if count == 3:
                assert await run.result() == ["unset", "acme", "unset"]


class Undecorated(Interceptor):
    def step(self, step):
        yield


class Async(Interceptor):
    @asynccontextmanager
    async def step(self, step):
        yield


class Misspelt(Interceptor):
    def on_step(self, step):
        pass


class WithoutArgument(Interceptor):
    def run(self):
        pass


@pytest.mark.parametrize(
    ("given", "text"),
    [
        (Steps(), "pass a list of interceptors"),
        ([Steps], "takes instances of subclasses of fusee.Interceptor"),
        ([Undecorated()], "Undecorated.step is a generator; decorate it"),
        ([Async()], "Async.step is async"),
        ([Misspelt()], "Misspelt defines none of the methods"),
        ([WithoutArgument()], "WithoutArgument.run must take one argument"),
    ],
)
def test_an_unusable_interceptor_is_refused_when_the_engine_is_created(given, text):
    with pytest.raises(TypeError, match=text):
        Engine.open(":memory:", workflows=[pay], interceptors=given)


@pytest.mark.parametrize("is_cold", [False, True])
def test_the_simulator_intercepts_across_crashes(is_cold):
    async def scenario(sim):
        with setting(tenant, "acme"):
            run = await sim.engine.signal_with_start(family, "f", go, "continue")
        await run.signal(go, "end")
        return await run.result()

    faults = Faults(crash=0.05, evict=0.5, cold_process=is_cold)

    assert Simulator(WORKFLOWS, faults=faults, interceptors=INTERCEPTORS).run(scenario) == "acme"


@pytest.mark.real
def test_the_replayer_enters_the_blocks_of_runs(tmp_path):
    with open_engine(*INTERCEPTORS, path=tmp_path, workflows=WORKFLOWS) as engine:
        engine.sync.run(tenants.leaf, "a")
    replayer = Replayer(WORKFLOWS, interceptors=INTERCEPTORS)

    assert Replayer(WORKFLOWS).replay_id(tmp_path, "a").different
    assert (replayer.replay_id(tmp_path, "a").same, replayer.replay_dir(tmp_path).same) == (1, 1)
