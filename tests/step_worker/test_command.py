"""`fusee work` as a real process, with functions that hang or kill it."""

import asyncio
import os
import subprocess
import sys
import threading
from contextlib import contextmanager
from pathlib import Path

import pytest

import fusee
from cluster.local.ports import free_ports
from fusee import Context, Engine, WebConfig, workflow
from tests.support.children import environment
from tests.support.release import PREVIOUS_RELEASE, release_environment, unpack_release
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
THREADS_PER_SLOT = min(32, os.cpu_count() + 4)
"""The default of asyncio. The last release imports this module too, and lacks the constant."""
LIFE = os.urandom(8).hex()
"""Differs after a restart, which keeps the process ID."""


@fusee.step(pool="gpu")
def convert(folder: str, name: str) -> str:
    """Note the call. "fatal" kills the process, "hung" never returns, and others wait for "go"."""
    with Path(folder, name).open("a") as calls:
        print(LIFE, file=calls)
    if name == "hung":
        threading.Event().wait()
    if name == "fatal":
        wait_until(lambda: len(calls_of(folder, "fatal")) > 2 or LIFE in calls_of(folder, "a"))
        os._exit(139)
    if name == "a":
        wait_until(lambda: len(calls_of(folder, "a")) > 2 or Path(folder, "go").exists())
    return LIFE


@fusee.step(pool="gpu")
async def fetch(folder: str, name: str, how: str) -> str:
    """Call `convert` on the loop or in a thread, or exit. All of that happens in a further task."""

    async def call():
        if how == "exit":
            sys.exit(2)
        if how == "loop":
            return convert(folder, name)
        return await asyncio.to_thread(convert, folder, name)

    return await asyncio.create_task(call())


@workflow
async def fetching(ctx: Context, folder: str, name: str, how: str) -> str:
    return await ctx.step(fetch, folder, name, how)


def calls_of(folder, name):
    path = Path(folder, name)
    return path.read_text().split() if path.exists() else []


@workflow
async def converting(ctx: Context, folder: str, timeout: float | None = None) -> str:
    try:
        return await ctx.options(timeout=timeout).step(convert, folder, ctx.info.id)
    except fusee.StepError as error:
        return type(error).__name__


@contextmanager
def served(step_lease):
    (port,) = free_ports(1)
    api, web = f"127.0.0.1:{port}", WebConfig(step_lease=step_lease)
    with Engine.open(":memory:", workflows=[converting, fetching], api=api, web=web) as engine:
        yield engine.sync, f"http://{api}"


@contextmanager
def working(url, log, *options, variables=None):
    command = [sys.executable, "-m", "fusee.cli", "work", __name__, "--pool", "gpu", "--url", url]
    with (
        log.open("a") as stderr,
        subprocess.Popen(
            [*command, *options], env=variables or environment(), stderr=stderr
        ) as child,
    ):
        try:
            yield child
        finally:
            child.kill()


@pytest.mark.slow
def test_a_hung_function_is_reported_and_ended_once_the_other_step_has_returned(tmp_path):
    folder, log = str(tmp_path), tmp_path / "log"
    options = "--slots=2", "--kill-after=0.1s"
    with served("10m") as (engine, url), working(url, log, *options) as child:
        healthy = engine.start(converting, "a", folder)
        hung = engine.start(converting, "hung", folder)
        wait_until(lambda: calls_of(folder, "hung") and calls_of(folder, "a"), process=child)

        hung.terminate()
        wait_until(lambda: "it is hung" in log.read_text(), process=child)
        later = engine.start(converting, "later", folder)
        (tmp_path / "go").touch()

        assert calls_of(folder, "a") == [healthy.result()] == calls_of(folder, "hung")
        assert later.result() != healthy.result()
        assert len(calls_of(folder, "a")) == len(calls_of(folder, "later")) == 1
        child.terminate()
        assert child.wait() == 0
    assert "step 'convert' (hung/1/1) still runs at " in log.read_text()


@pytest.mark.slow
def test_an_input_that_kills_a_step_worker_of_the_last_release_fails_only_its_step(tmp_path):
    from fusee.io.host.user_token import create_token  # That release imports this file too.

    folder, log = str(tmp_path), tmp_path / "log"
    variables = release_environment(unpack_release(tmp_path / "release", PREVIOUS_RELEASE))
    (tmp_path / "token").write_text(create_token())
    options = "--slots=2", f"--token-file={tmp_path / 'token'}"
    with served("3s") as (engine, url):
        runs = [engine.start(converting, name, folder) for name in ("fatal", "a")]

        for _ in range(3):
            with working(url, log, *options, variables=variables) as child:
                assert child.wait() == 139, log.read_text()
        with working(url, log, *options, variables=variables):
            results = [run.result() for run in runs]

    assert results == ["StepWorkerLost", calls_of(folder, "a")[2]]
    assert len(calls_of(folder, "fatal")) == len(calls_of(folder, "a")) == 3


def test_a_task_that_exits_fails_only_its_own_step(tmp_path):
    folder = str(tmp_path)
    with served("10m") as (engine, url), working(url, tmp_path / "log"):
        with pytest.raises(fusee.WorkflowFailed):
            engine.run(fetching, "exits", folder, "exits", "exit")

        assert [engine.run(fetching, "b", folder, "b", "loop")] == calls_of(folder, "b")


@pytest.mark.slow
def test_a_restart_does_not_wait_for_the_steps_whose_loop_a_hung_function_blocks(tmp_path):
    folder, options = str(tmp_path), ("--slots=2", "--kill-after=0.1s")
    with served("3s") as (engine, url), working(url, tmp_path / "log", *options) as child:
        healthy = engine.start(fetching, "a", folder, "a", "thread")
        wait_until(lambda: calls_of(folder, "a"), process=child)
        hung = engine.start(fetching, "hung", folder, "hung", "loop")
        wait_until(lambda: calls_of(folder, "hung"), process=child)

        hung.terminate()
        (tmp_path / "go").touch()

        assert healthy.result() not in calls_of(folder, "hung")


@pytest.mark.slow
def test_a_restart_ends_the_thread_that_a_stopped_function_has_left_behind(tmp_path):
    folder, log = str(tmp_path), tmp_path / "log"
    with served("10m") as (engine, url), working(url, log, "--kill-after=0.1s") as child:
        hung = engine.start(fetching, "hung", folder, "hung", "thread")
        wait_until(lambda: calls_of(folder, "hung"), process=child)

        hung.terminate()

        wait_until(lambda: "restarts itself" in log.read_text(), process=child)
    assert "step 'fetch' (hung/1/1) still runs at " in log.read_text()


@pytest.mark.slow
@pytest.mark.parametrize("slots", [1, THREADS_PER_SLOT + 1])
def test_hung_threads_delay_neither_other_steps_nor_the_exit(tmp_path, slots):
    folder, options = str(tmp_path), (f"--slots={slots}", "--drain=0.1s", "--kill-after=1h")
    with served("10m") as (engine, url), working(url, tmp_path / "log", *options) as child:
        for number in range(THREADS_PER_SLOT + 1):
            hung = engine.start(fetching, f"hung-{number}", folder, "hung", "thread")
            wait_until(lambda before=number: calls_of(folder, "hung")[before:], process=child)
            if slots == 1:
                hung.terminate()

        child.terminate()

        assert child.wait() == 0
