"""A reset, a retry or a fork plans a long journal in time slices (BG-7)."""

from __future__ import annotations

import asyncio

import pytest

from fusee import Context, Retry, Signal, WorkflowFailed, workflow
from fusee.engine.commands import reset_plan
from tests.embed.stores.test_sliced_decoding import count_by_callback
from tests.support.virtual_time import run_in_virtual_time

STEPS = 150
go = Signal[int]("go")
outages: list[str] = []


async def fetch(number: int) -> int:
    return number


async def ship() -> None:
    if outages:
        raise ConnectionError(outages.pop())


@workflow
async def long(ctx: Context) -> list[int]:
    total = sum([await ctx.step(fetch, number) for number in range(STEPS)])
    await ctx.options(retry=Retry(1)).step(ship)
    return [total, await ctx.wait_for(go)]


CALLS = {
    "retry": lambda run: run.retry(),
    "reset": lambda run: run.reset(to=STEPS, repeat_effects=True),
    "reset_by_name": lambda run: run.reset(to="ship", repeat_effects=True),
    "fork": lambda run: run.reset(to=STEPS, repeat_effects=True, new_id="other"),
}


@pytest.mark.parametrize("call", CALLS)
def test_no_callback_plans_a_whole_journal(tmp_path, monkeypatch, call):
    monkeypatch.setattr("fusee.engine.turns.journal_decoder.PIECE_TURNS_MAX", 1)
    planned_at_once = []
    at_once = reset_plan.at_once
    monkeypatch.setattr(reset_plan, "at_once", lambda s: planned_at_once.append(s) or at_once(s))

    async def check(engine):
        outages.append("503")
        run = await engine.start(long, "long")
        with pytest.raises(WorkflowFailed):
            await run.result()
        counts = count_by_callback(monkeypatch)

        await CALLS[call](run)

        assert not planned_at_once
        assert max(counts.values()) < STEPS
        new = engine.get(long, "other" if call == "fork" else "long")
        await new.signal(go, 7)
        assert await new.result() == [sum(range(STEPS)), 7]

    run_in_virtual_time(check, tmp_path, long)


def test_a_signal_that_arrives_while_a_reset_is_planned_reaches_the_new_run(tmp_path, monkeypatch):
    prepare, planning = reset_plan.Source.prepare, asyncio.Event()

    async def check(engine):
        run = await engine.start(long, "long")
        await asyncio.sleep(1)
        await run.pause()
        is_signalled = False

        def slowly(source, choice):
            planning.set()
            while not is_signalled:
                yield
            return (yield from prepare(source, choice))

        monkeypatch.setattr(reset_plan.Source, "prepare", slowly)
        resetting = asyncio.create_task(run.reset(to=STEPS, repeat_effects=True))
        await planning.wait()
        await run.signal(go, 7)
        is_signalled = True
        await resetting

        new = engine.get(long, "long")
        await new.resume()
        assert await asyncio.wait_for(new.result(), 60) == [sum(range(STEPS)), 7]

    run_in_virtual_time(check, tmp_path, long)
