"""A step learns of a close without losing its result, and why it was asked to stop."""

import asyncio
import logging
from contextlib import suppress
from pathlib import Path

import pytest

import fusee
from fusee import Context, Engine, current_step, workflow
from tests.support.aio import in_loop, until
from tests.support.waiting import wait_until


def note(place, text):
    with Path(place, "notes").open("a") as file:
        file.write(f"{text}\n")


def notes(place):
    path = Path(place, "notes")
    return path.read_text().split() if path.exists() else []


async def in_task(place: str, until_what: str) -> str:
    step = current_step()
    assert (step.draining, step.cancel_reason) == (False, None)
    note(place, step.workflow)
    if until_what == "draining":
        await step.wait_draining()
    elif until_what == "closing":
        await step.wait_closing()
    else:
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
    note(place, step.cancel_reason)
    return "finished"


def in_thread(place: str, until_what: str) -> str:
    step = current_step()
    note(place, step.workflow)
    wait_until(lambda: getattr(step, until_what))
    note(place, step.cancel_reason)
    return "finished"


@fusee.step(process=True)
def in_process(place: str, until_what: str) -> str:
    return in_thread(place, until_what)


STEPS = {one.__name__: one for one in (in_task, in_thread, in_process)}
POOLS = pytest.mark.parametrize("pool", [None, "p"])


@workflow(name="upload")
async def upload(ctx: Context, kind: str, place: str, until_what: str, options: dict) -> str:
    return await ctx.options(**options).step(STEPS[kind], place, until_what)


async def begun(engine, kind, place, until_what, **options):
    engine.serve("p", steps=list(STEPS.values()))
    run = await engine.start(upload, "r", kind, str(place), until_what, options)
    await until(lambda: notes(place), every_s=0.01)
    return run


@POOLS
@pytest.mark.parametrize(
    "kind", ["in_task", "in_thread", pytest.param("in_process", marks=pytest.mark.real)]
)
@in_loop
async def test_the_result_of_a_step_that_has_seen_draining_counts(tmp_path, kind, pool):
    async with Engine.open(tmp_path / "data", workflows=[upload], drain=300) as engine:
        await begun(engine, kind, tmp_path, "draining", pool=pool)

    async with Engine.open(tmp_path / "data", workflows=[upload]) as engine:
        assert await engine.get(upload, "r").result() == "finished"
    assert notes(tmp_path) == ["upload", "None"]


@POOLS
@in_loop
async def test_an_outcome_that_is_discarded_is_logged(tmp_path, pool, caplog):
    caplog.set_level(logging.INFO)
    async with Engine.open(tmp_path / "data", workflows=[upload], drain=300) as engine:
        await begun(engine, "in_task", tmp_path, "closing", pool=pool)

    (line,) = (one for one in caplog.records if "is discarded" in one.getMessage())
    assert line.levelno == logging.INFO
    assert "the outcome of step 'in_task' of run r/1 is discarded" in line.getMessage()


@POOLS
@pytest.mark.parametrize(
    "kind", ["in_task", "in_thread", pytest.param("in_process", marks=pytest.mark.real)]
)
@pytest.mark.parametrize("event", ["cancel", "terminate", "close"])
@in_loop
async def test_a_function_tells_a_close_from_the_end_of_its_run(tmp_path, event, kind, pool):
    async with Engine.open(tmp_path / "data", workflows=[upload], drain=0) as engine:
        run = await begun(engine, kind, tmp_path, "cancelled", pool=pool)

        await (engine.close(2) if event == "close" else getattr(run, event)())

        await until(lambda: len(notes(tmp_path)) == 2, every_s=0.01)
    assert notes(tmp_path)[1] == ("shutdown" if event == "close" else "cancelled")


@pytest.mark.parametrize(
    "kind", ["in_task", "in_thread", pytest.param("in_process", marks=pytest.mark.real)]
)
@in_loop
async def test_a_function_learns_that_its_attempt_has_timed_out(tmp_path, kind):
    async with Engine.open(":memory:", workflows=[upload]) as engine:
        await begun(engine, kind, tmp_path, "cancelled", timeout=0.3)

        await until(lambda: len(notes(tmp_path)) == 2, every_s=0.01)
    assert notes(tmp_path)[1] == "timeout"


class Arguments(fusee.Interceptor):
    def step(self, step):
        note(step.arguments["place"], f"{step.workflow}:{step.arguments['count']}")


def counted(place: str, *, count: int) -> None: ...


async def counted_in_task(place: str, *, count: int) -> None: ...


def counted_later(place: str, *, count: int):
    return counted_in_task(place, count=count)


@fusee.step(process=True)
def counted_in_process(place: str, *, count: int) -> None: ...


@POOLS
@pytest.mark.parametrize(
    "function",
    [
        counted,
        counted_in_task,
        counted_later,
        pytest.param(counted_in_process, marks=pytest.mark.real),
    ],
)
@in_loop
async def test_an_interceptor_sees_the_arguments_of_a_step(tmp_path, function, pool):
    @workflow(name="tally")
    async def tally(ctx: Context) -> None:
        await ctx.options(pool=pool).step(function, str(tmp_path), count=3)

    async with Engine.open(":memory:", workflows=[tally], interceptors=[Arguments()]) as engine:
        engine.serve("p", steps=[function])
        await engine.run(tally, "r")

    assert set(notes(tmp_path)) == {"tally:3"}
