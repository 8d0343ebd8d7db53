"""`fusee work` as a real process, with functions that hang or kill it."""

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
from tests.support.release import TYPESCRIPT_RELEASE, release_environment, unpack_release
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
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
    with Engine.open(":memory:", workflows=[converting], api=api, web=web) as engine:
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
    folder, log = str(tmp_path), tmp_path / "log"
    variables = release_environment(unpack_release(tmp_path / "release", TYPESCRIPT_RELEASE))
    with served("3s") as (engine, url):
        runs = [engine.start(converting, name, folder) for name in ("fatal", "a")]

        for _ in range(3):
            with working(url, log, "--slots=2", variables=variables) as child:
                assert child.wait() == 139, log.read_text()
        with working(url, log, "--slots=2", variables=variables):
            results = [run.result() for run in runs]

    assert results == ["StepWorkerLost", calls_of(folder, "a")[2]]
    assert len(calls_of(folder, "fatal")) == len(calls_of(folder, "a")) == 3
