"""Steps with `process=True` in a pool begin only in processes that are ready (RP-30)."""

import asyncio
import os
import signal
import subprocess
import threading
import time
from pathlib import Path

import pytest

import fusee
from cluster.local.ports import free_ports
from fusee import Context, Engine, workflow
from fusee.executor import kept_slots
from tests.support.aio import in_loop, until
from tests.support.children import command, environment
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
TIMEOUT_S = 2.0
is_set_up = False


@pytest.fixture(autouse=True)
def _setup_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("SETUP_FOLDER", str(tmp_path))


def set_up() -> None:
    """Note this process, and return once the folder has the file "go". With "bad", raise."""
    global is_set_up
    folder = os.environ["SETUP_FOLDER"]
    Path(folder, f"pid-{os.getpid()}").touch()
    if Path(folder, "bad").exists():
        raise RuntimeError("no model")
    wait_until(Path(folder, "go").exists)
    is_set_up = True


def pids_in(folder):
    return {int(path.name[4:]) for path in folder.glob("pid-*")}


@fusee.step(pool="p", process=True)
def score(how: str, folder: str) -> int:
    assert is_set_up
    if how == "die":
        os.kill(os.getpid(), signal.SIGKILL)
    if how == "wait":
        Path(folder, "waiting").touch()
        wait_until(Path(folder, "end").exists)
    return os.getpid()


@fusee.step(process=True)
def local_score() -> int:
    return os.getpid()


@fusee.step(pool="p")
def plain() -> int:
    return os.getpid()


@workflow
async def scoring(ctx: Context, how="", folder="", timeout=None, pool="p"):
    if how in ("plain", "local"):
        return await ctx.step(plain if how == "plain" else local_score)
    try:
        options = ctx.options(timeout=timeout, pool=pool, retry=fusee.Retry(1))
        return await options.step(score, how, folder)
    except (fusee.StepError, ChildProcessError) as error:
        return repr(error.__cause__ or error)


def opened(processes=1):
    return Engine.open(
        ":memory:",
        workflows=[scoring],
        step_processes=processes,
        step_process_setup=set_up,
        web=fusee.WebConfig(step_lease="10m"),  # No poll ends by itself.
    )


async def result(engine, name, *args, **kwargs):
    return await (await engine.start(scoring, name, *args, **kwargs)).result(60)


@in_loop
async def test_the_setup_does_not_count_towards_the_timeout_and_delays_no_other_step(tmp_path):
    async with opened() as engine:
        engine.serve("p", steps=[score, plain], slots=2)
        run = await engine.start(scoring, "r", timeout=TIMEOUT_S)
        assert await result(engine, "plain", "plain") == os.getpid()
        await asyncio.sleep(TIMEOUT_S + 0.2)

        (tmp_path / "go").touch()

        assert {await run.result(60)} == pids_in(tmp_path)


@in_loop
async def test_pools_and_local_steps_share_the_bounded_processes(tmp_path):
    (tmp_path / "go").touch()
    async with opened() as engine:
        engine.serve("p", steps=[score], slots=3)
        engine.serve("q", steps=[score], slots=3)
        kinds = [{"pool": "p"}, {"pool": "q"}, {"how": "local"}] * 4

        pids = await asyncio.gather(*(result(engine, f"r{n}", **k) for n, k in enumerate(kinds)))

        assert set(pids) == pids_in(tmp_path)
        assert len(set(pids)) == 1


@in_loop
async def test_a_killed_process_fails_only_its_own_attempt_and_is_replaced(tmp_path):
    (tmp_path / "go").touch()
    async with opened(processes=2) as engine:
        engine.serve("p", steps=[score], slots=2)
        healthy = await engine.start(scoring, "healthy", "wait", str(tmp_path))
        await asyncio.to_thread(wait_until, (tmp_path / "waiting").exists)

        assert "ended by signal 9" in await result(engine, "fatal", "die")
        later = await result(engine, "later")
        (tmp_path / "end").touch()

        assert {later, await healthy.result(60)} < pids_in(tmp_path)
        assert len(pids_in(tmp_path)) == 3


@in_loop
async def test_a_process_that_dies_while_idle_or_fails_its_setup_costs_no_attempt(tmp_path, caplog):
    (tmp_path / "go").touch()
    async with opened() as engine:
        engine.serve("p", steps=[score])
        first = await result(engine, "first")
        (tmp_path / "bad").touch()
        os.kill(first, signal.SIGKILL)
        await asyncio.to_thread(os.waitid, os.P_PID, first, os.WEXITED | os.WNOWAIT)
        run = await engine.start(scoring, "r")
        await asyncio.to_thread(wait_until, lambda: "no model" in caplog.text)

        (tmp_path / "bad").unlink()

        assert await run.result(60) in pids_in(tmp_path) - {first}


@pytest.mark.slow
def test_fusee_work_obeys_the_settings_and_kills_a_function_after_its_timeout(tmp_path):
    api = f"127.0.0.1:{free_ports(1)[0]}"
    variables = environment(
        FUSEE_STEP_PROCESSES="1",
        FUSEE_STEP_PROCESS_SETUP=f"{__name__}:set_up",
        SETUP_FOLDER=str(tmp_path),
    )
    words = command("fusee.cli", "work", __name__, "--pool=p", "--slots=3", f"--url={api}")
    with (
        Engine.open(":memory:", workflows=[scoring], api=api) as engine,
        subprocess.Popen(words, env=variables) as child,
    ):
        try:
            runs = [engine.sync.start(scoring, f"r{n}", timeout=TIMEOUT_S) for n in range(3)]
            wait_until(lambda: pids_in(tmp_path), process=child)
            time.sleep(TIMEOUT_S + 0.2)
            (tmp_path / "go").touch()
            (first,) = {run.result(60) for run in runs}
            assert {first} == pids_in(tmp_path)

            stuck = engine.sync.start(scoring, "stuck", "wait", str(tmp_path), 0.5)
            assert "StepTimeout" in stuck.result(60)
            assert {engine.sync.start(scoring, "later").result(60)} == pids_in(tmp_path) - {first}
        finally:
            child.kill()


@in_loop
async def test_the_log_names_process_true_for_a_local_thread_that_outlasts_its_timeout(
    monkeypatch, caplog
):
    monkeypatch.setattr(kept_slots, "WARN_AFTER_S", 0.05)
    released = threading.Event()

    def stuck() -> None:
        released.wait()

    @workflow
    async def waiting(ctx: Context) -> None:
        with pytest.raises(fusee.StepTimeout):
            await ctx.options(timeout=0.05).step(stuck)

    async with Engine.open(":memory:", workflows=[waiting]) as engine:
        try:
            await engine.run(waiting, "r")
            await until(lambda: "hung-step" in caplog.text)
        finally:
            released.set()

    assert "keeps its slot; a thread cannot be killed, but a sync step with process=True" in (
        caplog.text
    )
