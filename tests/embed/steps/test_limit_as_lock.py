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
from fusee.executor.kept_slots import CHECK_S_MAX, WARN_AFTER_S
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
async def queued(ctx: Context, kind: str, timeout: float | None) -> None:
    options = ctx.options(timeout=timeout)
    with suppress(fusee.StepTimeout):
        if kind == "remote":
            await options.step(remotely, "")
        elif kind != "none":
            await options.step(stubborn if kind == "thread" else obedient)


async def waits_for_function(engine, end, kind="thread", queue=SERIAL, *, is_patient=False):
    """End a run while its function runs, and return whether the next run waits for that."""
    has_begun.clear()
    may_return.clear()
    timeout, keeping = (TIMEOUT_S if end == "timeout" else None), None
    run = await engine.options(queue=queue).start(queued, "a", kind, timeout)
    if kind == "remote":
        worker = ScriptedWorker(engine)
        token, _ = await worker.take()
        keeping = asyncio.ensure_future(until(lambda: worker.poll(0, [token]), lambda _: False))
    else:
        await until(has_begun.is_set, every_s=0.001)
    following = await engine.options(queue=queue).start(queued, "b", "none", None)
    await end_run(engine, run, end)
    await pass_time(4 * CHECK_S_MAX)
    if is_patient:  # The thread of the run store needs real time to read a backlog.
        await in_time(following.result())
    has_waited = (await following.describe()).status == "running"
    may_return.set()
    if keeping is not None:
        keeping.cancel()
    await in_time(following.result())
    return has_waited


@pytest.mark.parametrize("kind", ["thread", "remote"])
@pytest.mark.parametrize("end", ["timeout", "terminate"])
@with_manual_time
async def test_an_ended_run_keeps_its_slot_until_its_function_ends(end, kind):
    async with Engine.open(":memory:", workflows=[queued]) as engine:
        assert await waits_for_function(engine, end, kind)


@with_manual_time
async def test_a_server_keeps_the_slot_for_the_function_of_a_worker(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, queued)

        assert await waits_for_function(worker, "terminate")


@pytest.mark.parametrize("how", [{"kind": "async"}, {"queue": PACED}])
@with_manual_time
async def test_the_next_run_does_not_wait_if_the_function_stops_or_the_queue_has_only_a_rate(how):
    async with Engine.open(":memory:", workflows=[queued]) as engine:
        assert not await waits_for_function(engine, "terminate", is_patient=True, **how)


@with_manual_time
async def test_a_slot_that_is_kept_for_long_is_logged_once(caplog):
    has_begun.clear()
    may_return.clear()
    async with Engine.open(":memory:", workflows=[queued]) as engine:
        run = await engine.options(queue=SERIAL).start(queued, "a", "thread", None)
        await until(has_begun.is_set, every_s=0.001)

        await run.terminate()
        await pass_time(2 * WARN_AFTER_S)
        may_return.set()

    assert caplog.text.count("run a/1 has ended, so that run keeps its slot in queue 'serial'") == 1
