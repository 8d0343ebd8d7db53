"""A deploy may add or remove reads of the time on both sides of a correction (J-22, TM-5)."""

from itertools import combinations

import pytest

from fusee import Context, Engine, workflow
from tests.archive.helpers import beside, document
from tests.archive.test_correct_time import YEAR, clock_ahead, now
from tests.support.aio import in_loop
from tests.support.waiting import until

TURNS = range(3)
"""The clock is a year ahead in the first turn, and is corrected before the second."""
READS = [reads for size in range(4) for reads in combinations(TURNS, size)]
EDITS = {f"run-{n}": edit for n, edit in enumerate((a, b) for a in READS for b in READS)}
"""For each run, the turns in which the old build and the new build read the time."""


def code_of(build):
    @workflow(name="timed")
    async def timed(ctx: Context) -> float:
        times = [None for _ in TURNS]
        ctx.on_query("times")(lambda: times)
        for turn in TURNS:
            if turn in EDITS[ctx.info.id][build]:
                times[turn] = ctx.now().timestamp()
            await ctx.wait_for(f"go {turn}")
        return ctx.now().timestamp()

    return timed


BUILDS = code_of(0), code_of(1)


def deployed(path, build):
    settings = {"build": str(build), "drain": 0, "diagnostics": {"old-clock": "warn"}}
    return Engine.open(path, workflows=[BUILDS[build]], **settings)


async def until_turn(engine, turn):
    for run_id in EDITS:
        run = engine.get("timed", run_id)
        await until(run.describe, lambda info: f"go {turn}" in [op.name for op in info.pending])


async def end_turn(engine, turn):
    for run_id in EDITS:
        await engine.get("timed", run_id).signal(f"go {turn}")


async def times_in(engine):
    return {run_id: await engine.get("timed", run_id).query("times") for run_id in EDITS}


@pytest.mark.slow
@in_loop
async def test_the_times_stay_the_same_and_never_go_back(tmp_path):
    began = now().timestamp()
    with clock_ahead(YEAR):
        async with deployed(tmp_path, 0) as engine:
            for run_id in EDITS:
                await engine.start(BUILDS[0], run_id)
            await until_turn(engine, 0)
    async with deployed(tmp_path, 0) as engine:
        await beside(document, "cluster", "correct-time", "--dir", tmp_path, "--yes")
        for turn in TURNS[:-1]:
            await end_turn(engine, turn)
            await until_turn(engine, turn + 1)
        recorded = await times_in(engine)

    async with deployed(tmp_path, 1) as engine:
        replayed = await times_in(engine)
        await end_turn(engine, TURNS[-1])
        ends = {run_id: await engine.get("timed", run_id).result() for run_id in EDITS}
    async with deployed(tmp_path, 1) as engine:
        assert await times_in(engine) == replayed

    for run_id, (old, new) in EDITS.items():
        times = [began, *filter(None, replayed[run_id]), ends[run_id]]
        assert times == sorted(times), (old, new)
        assert all(replayed[run_id][n] == recorded[run_id][n] for n in {*old} & {*new}), (old, new)
        has_old_clock = 0 in old or (0 in new and not old)
        assert (ends[run_id] > now().timestamp()) == has_old_clock, (old, new)
