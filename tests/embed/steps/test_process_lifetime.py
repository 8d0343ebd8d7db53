"""How a step process begins and ends: its setup, its replacement, and the programs of its steps."""

import os
import signal
import subprocess
import sys
import textwrap
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest

import fusee
from fusee import Context, Engine, EngineConfig, Retry
from fusee.runtime.config_loader import load_config
from tests.embed.group.test_calls import three
from tests.embed.steps.test_process_steps import cause_of, is_running
from tests.support.aio import in_loop
from tests.support.children import environment
from tests.support.waiting import wait_until
from tests.worker.deployment import deployed

SET_UP: list[int] = []


def set_up() -> None:
    SET_UP.append(os.getpid())


def set_up_at_second_try() -> None:
    set_up()
    with suppress(FileExistsError), open(os.environ["MARK"], "x"):
        raise ConnectionError("not yet")


@fusee.step(process=True)
def report(fails: bool = False) -> tuple[int, list[int]]:
    if fails:
        raise LookupError(os.getpid())
    return os.getpid(), SET_UP


@fusee.workflow
async def reports(
    ctx: Context, count: int, pool: str | None = None, attempts: int = 1
) -> list[tuple[int, list[int]]]:
    options = ctx.options(pool=pool, retry=Retry(attempts, initial=0) if attempts > 1 else None)
    return [await options.step(report) for _ in range(count)]


@asynccontextmanager
async def opened(mode, directory, **settings):
    if mode == "server":
        async with deployed(directory / "server") as site:
            yield (await site.workers(1, reports, **settings))[0]
    elif mode == "group":
        async with three(reports, config=EngineConfig(drain=0.0, **settings)) as (_, replicas):
            yield replicas[2].engine
    else:
        async with Engine.open(":memory:", workflows=[reports], **settings) as engine:
            yield engine


@pytest.mark.real
@pytest.mark.parametrize("pool", [None, "heavy"])
@pytest.mark.parametrize("mode", ["standalone", "group", "server"])
@in_loop
async def test_each_process_is_set_up_once_and_replaced_after_its_calls(tmp_path, mode, pool):
    async with opened(mode, tmp_path, step_process_calls=2, step_process_setup=set_up) as engine:
        engine.serve("heavy", steps=[report])
        seen = await engine.run(reports, "r", 3, pool)

        first, _, second = (pid for pid, _ in seen)
        assert seen == [(first, [first]), (first, [first]), (second, [second])]
        assert (is_running(first), is_running(second)) == (False, True)
    assert not SET_UP


@pytest.mark.real
@in_loop
async def test_a_call_that_raises_counts():
    @fusee.workflow
    async def failing(ctx: Context) -> bool:
        with pytest.raises(LookupError) as raised:
            await ctx.step(report, True)
        return raised.value.args[0] != (await ctx.step(report))[0]

    async with Engine.open(":memory:", workflows=[failing], step_process_calls=1) as engine:
        assert await engine.run(failing, "r")


@pytest.mark.real
@in_loop
async def test_after_a_failed_setup_the_next_attempt_gets_a_new_process(tmp_path, monkeypatch):
    monkeypatch.setenv("MARK", str(tmp_path / "mark"))
    variables = {"FUSEE_STEP_PROCESS_SETUP": f"{__name__}:set_up_at_second_try"}
    config = load_config(os.devnull, variables).config

    async with Engine.open(":memory:", workflows=[reports], config=config) as engine:
        run = await engine.start(reports, "r", 1, attempts=2)
        ((pid, set_up_in),) = await run.result()

        assert set_up_in == [pid]
        assert "not yet" in (await run.journal())[0].errors[0]


@pytest.mark.real
@in_loop
async def test_the_error_of_a_setup_names_the_setting():
    async with opened("standalone", None, step_process_setup="no_such_module:f") as engine:
        error = await cause_of(engine.run(reports, "r", 1))

    assert isinstance(error, ModuleNotFoundError)
    assert "step_process_setup='no_such_module:f'" in "".join(error.__notes__)


async def waits() -> None:
    pass


@pytest.mark.parametrize(
    ("settings", "advice"),
    [
        ({"step_process_calls": 0}, "at least 1"),
        ({"step_process_setup": "shop.set_up"}, "MODULE:ATTR"),
        ({"step_process_setup": lambda: None}, "top level of a module"),
        ({"step_process_setup": waits}, "a plain `def`"),
        ({"step_process_setup": is_running}, "needs no arguments"),
    ],
)
def test_a_wrong_setting_is_refused_at_once(settings, advice):
    with pytest.raises(ValueError, match=advice):
        Engine.open(":memory:", workflows=[reports], **settings)


APP = """
    import os, subprocess, sys, time
    from concurrent.futures import ProcessPoolExecutor
    import fusee

    def set_up() -> None:
        os.environ["SLEEP"] = "sleep 600"

    @fusee.step(process=True)
    def convert(keeps_lock: bool) -> None:
        command = os.environ["SLEEP"].split()
        free = subprocess.Popen(command, start_new_session=True)
        with ProcessPoolExecutor(1) as pool:
            pids = free.pid, subprocess.Popen(command).pid, pool.submit(os.getpid).result()
            print(*pids, os.getpid(), flush=True)
            sum(range(10**15)) if keeps_lock else time.sleep(600)

    @fusee.workflow
    async def flow(ctx: fusee.Context, keeps_lock: bool) -> None:
        await ctx.step(convert, keeps_lock)

    if __name__ == "__main__":
        with fusee.Engine.open(":memory:", workflows=[flow], step_process_setup=set_up) as engine:
            engine.sync.run(flow, "r", sys.argv[1] == "True")
"""


@pytest.mark.real
@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
@pytest.mark.parametrize("keeps_lock", [False, True])
def test_the_programs_of_a_step_end_when_the_engine_is_killed(tmp_path, keeps_lock):
    Path(tmp_path, "app.py").write_text(textwrap.dedent(APP))
    command = [sys.executable, "app.py", str(keeps_lock)]
    with subprocess.Popen(command, cwd=tmp_path, env=environment(), stdout=subprocess.PIPE) as app:
        try:
            free, *bound = map(int, app.stdout.readline().split())
        finally:
            app.kill()
    try:
        wait_until(lambda: not any(map(is_running, bound)))

        assert is_running(free)
    finally:
        for pid in filter(is_running, (free, *bound)):
            os.kill(pid, signal.SIGKILL)
