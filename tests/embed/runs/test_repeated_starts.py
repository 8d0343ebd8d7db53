"""A retried start returns the run that it began, whatever happened to the ID since."""

from __future__ import annotations

import pytest

from fusee import Context, Engine, Run, Signal, WorkflowTerminated, workflow
from fusee.record.kinds import StartedWithHeaders
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.trimmed_directories import trim

go: Signal[str] = Signal[str]("go")


@workflow
async def waits(ctx: Context, x: int = 0) -> str:
    return f"{await ctx.wait_for(go)} {x}"


@in_loop
async def test_joining_a_continued_run_does_not_report_another_input(
    caplog: pytest.LogCaptureFixture,
) -> None:
    @workflow
    async def counter(ctx: Context, count: int = 0) -> int:
        await ctx.wait_for(go)
        return ctx.continue_as_new(count + 1)

    async with opened(counter) as world:
        counters = world.engine.options(on_conflict="use_existing")
        for ordinal in (1, 2, 3):
            run = await counters.signal_with_start(counter, "c", go, "next")
            assert (run.ordinal, run.input_differs) == (ordinal, False)
            await world.settle()
    assert "another input" not in caplog.text


async def start(engine: Engine, request_id: str, x: int) -> Run[str]:
    options = engine.options(request_id=request_id, on_conflict="terminate_existing", reuse="allow")
    return await options.start(waits, "w", x)


@in_loop
async def test_a_start_repeated_after_others_used_its_id_makes_no_second_run() -> None:
    async with opened(waits, strict=False) as world:
        first = await start(world.engine, "click-1", 1)
        await first.signal(go, "a")
        await first.result()
        await start(world.engine, "click-2", 2)
        await start(world.engine, "click-3", 3)

        again = await start(world.engine, "click-1", 1)
        replaced = await start(world.engine, "click-2", 2)
        differs = await start(world.engine, "click-1", 9)

        assert (again.ordinal, again.started_by_me, again.input_differs) == (1, True, False)
        assert await again.result() == "a 1"
        assert replaced.ordinal == 2
        with pytest.raises(WorkflowTerminated):
            await replaced.result()
        assert (differs.ordinal, differs.input_differs) == (1, True)
        assert len(world.records(StartedWithHeaders)) == 3
        log = list(world.log)
    async with opened(waits, log=log, strict=False) as later:
        assert [(await start(later.engine, f"click-{n}", n)).ordinal for n in (1, 2, 3)] == [
            1,
            2,
            3,
        ]


@pytest.mark.real
@in_loop
async def test_a_start_is_known_when_the_log_has_let_go_of_it(tmp_path) -> None:
    async with Engine.open(tmp_path, workflows=[waits]) as engine:
        first = await start(engine, "click-1", 1)
        await first.signal(go, "a")
        await first.result()
    assert trim(tmp_path) > 0

    async with Engine.open(tmp_path, workflows=[waits]) as engine:
        again = await start(engine, "click-1", 1)

        assert (again.ordinal, await again.result()) == (1, "a 1")
