"""A limit of 1 with a key is a lock, however the run of its holder ends (LM-1). A slot is none."""

import asyncio
import fcntl
import json
import threading
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path

import pytest

import fusee
from fusee import Context, Engine, Limit, Queue, workflow
from fusee.base.limits import STEP_LEASE_S
from fusee.executor.freed_slots import CHECK_AFTER_S
from fusee.runtime.config import EngineConfig
from tests.embed.group.test_calls import three
from tests.server.scripted import with_manual_time
from tests.support.fakes.step_workers import ScriptedWorker, in_time, pass_time
from tests.support.waiting import until, wait_until
from tests.worker.deployment import deployed, id_of

ACCOUNTS = Limit("accounts", 1)
TIMEOUT_S = 20


@contextmanager
def using(account):
    """Use an account's file, and note in it whether another function or process does so too."""
    with Path(account).open("a") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            print("alone", file=file, flush=True)
        except BlockingIOError:
            print("overlap", file=file, flush=True)
        yield Path(f"{account}.released").exists


def in_thread(account: str) -> None:
    with using(account) as is_released:
        wait_until(is_released)


@fusee.step(process=True)
def in_process(account: str) -> None:
    in_thread(account)


@fusee.step(pool="gpu")
def remotely(account: str) -> None:
    raise AssertionError("only a step worker calls this")


async def run_remotely(worker, token, call):
    with using(json.loads(call)["arguments"]["account"]) as is_released:
        renewing = asyncio.ensure_future(until(lambda: worker.poll(0, [token]), lambda _: False))
        try:
            await until(is_released, every_s=0.002)
        finally:
            renewing.cancel()
    await worker.finish(token, value=None)


async def serve_pool(engine):
    worker = ScriptedWorker(engine)
    async with asyncio.TaskGroup() as functions:
        for reply in iter(worker.poll, None):
            for token, call in (await reply).calls:
                functions.create_task(run_remotely(worker, token, call))


STEPS = {"thread": in_thread, "process": in_process, "remote": remotely}


@workflow
async def exporting(ctx: Context, kind: str, account: str, timeout: float | None = None) -> None:
    with suppress(fusee.StepTimeout):
        await ctx.options(limit=ACCOUNTS.key(account), timeout=timeout).step(STEPS[kind], account)


@asynccontextmanager
async def opened(mode, directory):
    """Yield an engine, and a function that names two runs. In server mode they have two owners."""
    if mode == "server":
        async with deployed(directory / "server") as site:
            workers = await site.workers(2, exporting, step_processes=2)
            yield workers[0], lambda name: [id_of(one, name) for one in workers]
    elif mode == "group":
        config = EngineConfig(drain=0.0, step_processes=2)
        async with three(exporting, config=config) as (_, replicas):
            yield replicas[2].engine, lambda name: [name, f"{name}-next"]
    else:
        async with Engine.open(":memory:", workflows=[exporting], step_processes=2) as engine:
            yield engine, lambda name: [name, f"{name}-next"]


async def end_run(engine, run, end):
    if end == "timeout":
        await in_time(run.result())
    elif end == "cancel":
        await run.cancel()
    elif end == "reset":
        await run.reset(to=1, repeat_effects=True)
    else:
        await run.terminate()
    if end == "delete":
        assert await engine.delete(run.id)


@pytest.mark.parametrize(
    "kind", ["thread", pytest.param("process", marks=pytest.mark.real), "remote"]
)
@pytest.mark.slow
@pytest.mark.parametrize("mode", ["standalone", "group", "server"])
@with_manual_time
async def test_the_next_function_of_a_key_waits_for_one_whose_run_has_ended(mode, kind, tmp_path):
    (tmp_path / "server").mkdir()
    async with opened(mode, tmp_path) as (engine, ids_of):
        serving = asyncio.ensure_future(serve_pool(engine))
        await pass_time(STEP_LEASE_S + 2)  # A new broker may hand out nothing before that.
        for end in ("timeout", "cancel", "terminate", "reset", "delete"):
            account, (first_id, next_id) = tmp_path / end, ids_of(end)
            account.touch()
            timeout = TIMEOUT_S if end == "timeout" else None
            first = await engine.start(exporting, first_id, kind, str(account), timeout)
            await until(account.read_text, every_s=0.002)

            await end_run(engine, first, end)
            following = await engine.start(exporting, next_id, kind, str(account))
            await pass_time(1)
            await asyncio.sleep(0.02)  # A thread that has been started wrongly needs real time.
            account.with_suffix(".released").touch()
            await in_time(following.result())

            assert (end, set(account.read_text().split())) == (end, {"alone"})
        serving.cancel()


# ---------------------------------------------------------------- slots of queues

SERIAL, PACED = Queue("serial", concurrency_per_key=1), Queue("paced", rate=100)
has_begun, may_return = threading.Event(), threading.Event()


def stubborn() -> None:
    has_begun.set()
    may_return.wait()


async def obedient() -> None:
    has_begun.set()
    await asyncio.Event().wait()


@workflow
async def queued(ctx: Context, kind: str, timeout: float | None, is_limited: bool) -> None:
    options = ctx.options(timeout=timeout, limit=[ACCOUNTS] if is_limited else [])
    with suppress(fusee.StepTimeout):
        if kind == "remote":
            await options.step(remotely, "")
        else:
            await options.step(stubborn if kind == "thread" else obedient)


async def warnings_after(engine, caplog, end, kind="thread", queue=SERIAL, is_limited=False):
    """End a run while its function runs, and return the warnings about its slot."""
    has_begun.clear()
    may_return.clear()
    timeout, keeping = (TIMEOUT_S if end == "timeout" else None), None
    run = await engine.options(queue=queue).start(queued, "a", kind, timeout, is_limited)
    if kind == "remote":
        worker = ScriptedWorker(engine)
        token, _ = await worker.take()
        keeping = asyncio.ensure_future(until(lambda: worker.poll(0, [token]), lambda _: False))
    else:
        await until(has_begun.is_set, every_s=0.001)
    await end_run(engine, run, end)
    await pass_time(3 * CHECK_AFTER_S)
    may_return.set()
    if keeping is not None:
        keeping.cancel()
    return [line for line in caplog.messages if "left its slot" in line]


@pytest.mark.parametrize("kind", ["thread", "remote"])
@pytest.mark.parametrize("end", ["timeout", "terminate"])
@with_manual_time
async def test_a_slot_that_is_freed_under_a_running_function_is_logged_once(end, kind, caplog):
    async with Engine.open(":memory:", workflows=[queued]) as engine:
        (line,) = await warnings_after(engine, caplog, end, kind)

    assert "still runs although run a/1 has ended and left its slot in queue 'serial'" in line


@with_manual_time
async def test_a_worker_logs_a_slot_that_is_freed_under_a_running_function(caplog, tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, queued)

        assert len(await warnings_after(worker, caplog, "terminate")) == 1


@pytest.mark.parametrize("how", [{"kind": "async"}, {"is_limited": True}, {"queue": PACED}])
@with_manual_time
async def test_nothing_is_logged_if_the_function_stops_or_the_slot_is_not_the_lock(how, caplog):
    async with Engine.open(":memory:", workflows=[queued]) as engine:
        assert await warnings_after(engine, caplog, "terminate", **how) == []
