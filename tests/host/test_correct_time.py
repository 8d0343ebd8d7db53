"""Hosted runs follow a correction of the time as runs in Python do (TM-5, TM-6)."""

import time

import pytest

from fusee import Engine
from tests.archive.helpers import document
from tests.archive.test_correct_time import YEAR, clock_ahead, today
from tests.support.aio import in_loop
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real


async def twice(ctx):
    first = ctx.draw("now")
    await ctx.op("wait", name="go")
    await ctx.op("sleep", until=ctx.draw("now") + 20_000)
    return [first, ctx.draw("now")]


def start(program, run_id):
    program.start(twice, run_id)
    wait_until(lambda: program.call("GET", f"/runs/{run_id}")["pending"])


def test_a_new_run_has_the_real_time_and_an_open_one_keeps_its_clock(open_host, tmp_path, capfd):
    @in_loop
    async def live_ahead():
        with clock_ahead(YEAR):
            async with Engine.open(tmp_path, workflows=[today]) as engine:
                await engine.run(today, "meanwhile")

    live_ahead()
    program = open_host([twice], dir=str(tmp_path))
    start(program, "open")

    document("cluster", "correct-time", "--dir", tmp_path, "--yes")
    corrected_us = time.time_ns() // 1000
    start(program, "new")
    program.close()
    program = open_host([twice], dir=str(tmp_path), settings={"strict": False})
    for run_id in ("open", "new"):
        program.call("POST", f"/runs/{run_id}/signals/go", 1)

    first, last = program.result("new")
    assert corrected_us <= first <= last - 20_000 < time.time_ns() // 1000
    first, last = program.result("open")
    assert corrected_us + YEAR.total_seconds() * 1e6 / 2 < first <= last - 20_000
    assert "[old-clock]" in capfd.readouterr().err
