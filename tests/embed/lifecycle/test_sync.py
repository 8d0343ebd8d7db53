"""`engine.sync`, and engines that synchronous code opens."""

from __future__ import annotations

import asyncio
import inspect
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import fusee
from fusee import Context, Engine, Query, Signal, SyncEngine, SyncRun, workflow
from fusee.embed.calls import EngineCalls
from tests.support.aio import in_loop
from tests.support.children import environment

go = Signal[int]("go")
seen = Query[None, int]("seen")


def double(n: int) -> int:
    if n < 0:
        raise ValueError("negative")
    return 2 * n


@workflow
async def doubled(ctx: Context, n: int) -> int:
    return await ctx.step(double, n)


@workflow
async def waiting(ctx: Context, n: int) -> int:
    @ctx.on_query(seen)
    def _seen() -> int:
        return n

    return n + await ctx.wait_for(go)


def memory() -> Engine:
    return Engine.open(":memory:", workflows=[doubled, waiting])


def parameters(cls: type) -> dict[str, list[object]]:
    return {
        name: [(p.name, p.kind, p.default) for p in inspect.signature(method).parameters.values()]
        for name, method in inspect.getmembers(cls, inspect.isfunction)
        if not name.startswith("_")
    }


def test_every_call_of_an_engine_and_of_a_run_has_a_blocking_form() -> None:
    assert parameters(EngineCalls).items() <= parameters(SyncEngine).items()
    assert parameters(fusee.Run) == parameters(SyncRun)


def test_synchronous_code_opens_an_engine_and_makes_every_call(tmp_path: Path) -> None:
    with Engine.open(tmp_path / "data", workflows=[doubled, waiting]) as engine:
        assert engine.sync.run(doubled, "d", 21) == 42
        run = engine.sync.start(waiting, "w", 1)
        assert (run.id, run.ordinal, run.started_by_me) == ("w", 1, True)
        assert run.query(seen) == 1
        assert run.describe().status == "running"
        assert [entry.name for entry in engine.sync.get(doubled, "d").journal()] == ["double"]
        assert engine.sync.count("status = 'running'").total == 1
        first = engine.sync.runs(limit=1)
        assert [row.id for row in first] == ["w"]
        assert [row.id for row in engine.sync.runs(cursor=first.cursor)] == ["d"]
        assert engine.sync.tree("w") is not None
        assert engine.sync.delete("d")

    assert not [thread for thread in threading.enumerate() if thread.name == "fusee-engine"]
    with Engine.open(tmp_path / "data", workflows=[waiting]) as engine:
        engine.sync.get(waiting, "w").signal(go, 2)
        assert engine.sync.get(waiting, "w").result() == 3


def test_errors_are_those_of_the_async_calls_and_carry_blocking_handles() -> None:
    with memory() as engine:
        with pytest.raises(fusee.WorkflowFailed) as failed:
            engine.sync.run(doubled, "d", -1)
        assert isinstance(failed.value.__cause__, ValueError)

        with pytest.raises(TimeoutError, match="did not end within"):
            engine.sync.start(waiting, "w", 1).result(timeout="1ms")
        with pytest.raises(fusee.AlreadyRunning) as running:
            engine.sync.start(waiting, "w", 1)
        running.value.run.signal(go, 1)
        assert running.value.run.result() == 2


def test_options_may_be_set_before_the_engine_is_open() -> None:
    engine = memory()
    joins, again = engine.options(on_conflict="use_existing"), engine.sync.options(reuse="allow")
    with pytest.raises(fusee.EngineError, match=r"not open.*engine\.sync\.open"):
        again.run(doubled, "d", 1)

    with engine:
        assert [joins.sync.start(waiting, "w", 1).started_by_me for _ in "12"] == [True, False]
        assert [again.run(doubled, "d", n) for n in (1, 2)] == [2, 4]


def test_many_threads_may_open_and_call_at_once() -> None:
    engine = memory()

    def call(n: int) -> int:
        engine.sync.open()
        return engine.sync.run(doubled, f"d-{n}", n)

    try:
        with ThreadPoolExecutor(8) as pool:
            assert list(pool.map(call, range(40))) == list(range(0, 80, 2))
    finally:
        engine.sync.close()


def test_closing_releases_waiting_threads_and_refuses_later_calls() -> None:
    with ThreadPoolExecutor(1) as pool, memory() as engine:
        run = engine.sync.start(waiting, "w", 1)
        result = pool.submit(run.result)
        run.describe()

    assert isinstance(result.exception(), fusee.EngineStopped)
    with pytest.raises(fusee.EngineStopped):
        run.describe()
    engine.sync.close()
    with pytest.raises(fusee.EngineError, match="opened before"):
        engine.sync.open()


def test_a_locked_directory_is_refused_or_waited_for(tmp_path: Path) -> None:
    first, second = (Engine.open(tmp_path / "data", workflows=[doubled]) for _ in "12")
    with ThreadPoolExecutor(1) as pool, first:
        with pytest.raises(fusee.DirectoryLocked):
            second.sync.open(lock_timeout="150ms")
        opening = pool.submit(second.sync.open, lock_timeout="5m")
        first.sync.run(doubled, "d", 2)

    opening.result()
    with second:
        assert second.sync.get(doubled, "d").result() == 4


@in_loop
async def test_threads_call_an_engine_that_was_opened_on_the_applications_loop() -> None:
    def start_child(n: int) -> int:
        return engine.sync.run(doubled, "child", n)

    @workflow
    async def parent(ctx: Context) -> int:
        return await ctx.step(start_child, 4)

    async with Engine.open(":memory:", workflows=[doubled, parent]) as engine:
        assert await asyncio.to_thread(engine.sync.run, parent, "p") == 8
        with pytest.raises(RuntimeError, match=r"would block.*await engine\.start"):
            engine.sync.run(doubled, "d", 1)


def test_a_call_on_a_running_loop_is_refused_with_the_way_out() -> None:
    async def enter() -> None:
        with memory():
            pass

    async def view() -> int:
        with pytest.raises(RuntimeError, match=r"would block.*asyncio\.to_thread"):
            engine.sync.run(doubled, "d", 1)
        return await asyncio.to_thread(engine.sync.run, doubled, "d", 1)

    @workflow
    async def illegal(ctx: Context) -> int:
        return engine.sync.run(doubled, "x", 1)

    with pytest.raises(RuntimeError, match=r"would block.*async with"):
        asyncio.run(enter())
    with Engine.open(":memory:", workflows=[doubled, illegal]) as engine:
        assert asyncio.run(view()) == 2
        with pytest.raises(fusee.WorkflowFailed, match="IllegalInWorkflow"):
            engine.sync.run(illegal, "i")


def test_an_interrupted_step_closes_the_engine_and_releases_its_caller(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async def leave() -> None:
        raise KeyboardInterrupt

    @workflow
    async def leaving(ctx: Context) -> None:
        await ctx.step(leave)

    with Engine.open(":memory:", workflows=[leaving]) as engine, pytest.raises(fusee.EngineStopped):
        engine.sync.run(leaving, "l")

    assert "KeyboardInterrupt(), which has closed the engine" in caplog.text


# ---------------------------------------------------------------- whole processes

PRELUDE = """
import asyncio, os, sys, threading
import fusee

began, is_first = threading.Event(), True

async def work(is_stuck: bool) -> str:
    began.set()
    print("began", flush=True)
    while is_first and (is_stuck or not engine.runtime.core.draining):
        await asyncio.sleep(0.01)
        if is_stuck and engine.runtime.core.draining:
            print("draining", flush=True)
            await asyncio.Event().wait()
    return await asyncio.to_thread(str, "done")

@fusee.workflow
async def job(ctx, is_stuck: bool) -> str:
    return await ctx.step(work, is_stuck)

engine = fusee.Engine.open("data", workflows=[job], drain="5m")
"""
RESULT = "is_first = False\nwith engine: print(engine.sync.get(job, 'j').result())"


def script(folder: Path, text: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-c", PRELUDE + text],
        cwd=folder,
        env=environment(),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        # A test runner in the background has inherited that SIGINT is ignored.
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509
    )


def interrupt_after(process: subprocess.Popen[str], line: str) -> None:
    assert process.stdout is not None
    assert process.stdout.readline() == f"{line}\n"
    process.send_signal(signal.SIGINT)


@pytest.mark.real
def test_a_process_that_ends_without_closing_lets_its_steps_finish(tmp_path: Path) -> None:
    text = "engine.sync.open(); engine.sync.start(job, 'j', False); began.wait()"

    _, errors = script(tmp_path, text).communicate()
    again = script(tmp_path, RESULT).communicate()

    assert (errors, again) == ("", ("done\n", ""))


LATE_THREAD = """
from concurrent.futures import ThreadPoolExecutor

def late():
    threading.main_thread().join()
    print(engine.sync.run(job, "late", False))

is_first = False
idle_pool = ThreadPoolExecutor()
idle_pool.submit(int).result()
engine.sync.open()
threading.Thread(target=late).start()
"""


@pytest.mark.real
def test_a_thread_that_outlives_the_main_thread_can_still_use_the_engine(tmp_path: Path) -> None:
    closed = "import atexit; atexit.register(lambda: print(engine.runtime.core.closing))"

    output = script(tmp_path, LATE_THREAD + closed).communicate(timeout=200)

    assert output == ("began\ndone\nTrue\n", "")


@pytest.mark.real
def test_ctrl_c_ends_the_wait_and_lets_steps_finish(tmp_path: Path) -> None:
    process = script(tmp_path, "with engine: engine.sync.run(job, 'j', False)")

    interrupt_after(process, "began")

    assert process.communicate()[1].endswith("KeyboardInterrupt\n")
    assert script(tmp_path, RESULT).communicate() == ("done\n", "")


@pytest.mark.real
def test_a_second_ctrl_c_cuts_the_drain_short(tmp_path: Path) -> None:
    process = script(tmp_path, "with engine: engine.sync.run(job, 'j', True)")

    interrupt_after(process, "began")
    interrupt_after(process, "draining")

    errors = process.communicate(timeout=200)[1]
    assert "step 'work' of run j/1 was cut off" in errors
    assert errors.endswith("KeyboardInterrupt\n")


@pytest.mark.real
def test_a_forked_child_is_refused_and_its_exit_leaves_the_engine_alone(tmp_path: Path) -> None:
    text = """
with engine:
    if os.fork() == 0:
        try:
            engine.sync.count()
        except fusee.ForkedEngine as error:
            print(error)
        sys.exit()
    os.wait()
    print(engine.sync.count().total)
"""
    refusal, count = script(tmp_path, text).communicate()[0].splitlines()

    assert "without --preload" in refusal
    assert count == "0"
