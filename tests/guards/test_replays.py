"""A guard holds no run for what it has recorded, but for a mistake that a deploy brings."""

import time
from contextlib import nullcontext

import pytest

from fusee import Context, Engine, workflow
from fusee.testing import Replayer
from tests.guards.acting import settled
from tests.support.run_levels import started_at
from tests.support.waiting import wait_until

HELD = "diagnostic:clock-in-workflow"
EARLIER = 9 - 1


def flow_that_reads(*places):
    @workflow
    async def flow(ctx: Context) -> float:
        before = time.time() if "before" in places else 0
        await ctx.wait_for("go")
        return before + (time.time() if "after" in places else 0)

    return flow


def begin(path, flow, level=None, **settings):
    with (
        started_at(level) if level else nullcontext(),
        Engine.open(path, workflows=[flow], build="1", **settings) as engine,
    ):
        assert not settled(engine.sync.start(flow, "a")).held


def go_on(path, flow, build):
    with Engine.open(path, workflows=[flow], build=build) as engine:
        run = engine.sync.get(flow, "a")
        if run.describe().status == "running":
            run.signal("go")
        info = wait_until(run.describe, lambda info: info.held or info.status != "running")
    return info.held or info.status


@pytest.mark.parametrize(("level", "build"), [(None, "1"), (EARLIER, "2")])
def test_a_recorded_read_holds_no_run(tmp_path, level, build):
    flow = flow_that_reads("before")
    begin(tmp_path, flow, level, strict=False)

    assert go_on(tmp_path, flow, build) == "completed"


def test_a_new_read_holds_a_run_of_an_earlier_level(tmp_path):
    flow = flow_that_reads("before", "after")
    begin(tmp_path, flow, EARLIER, strict=False)

    assert go_on(tmp_path, flow, "2") == HELD


@pytest.mark.parametrize("place", ["before", "after"])
def test_a_read_from_a_deploy_holds_a_run_until_it_is_removed(tmp_path, place):
    begin(tmp_path, flow_that_reads())

    assert go_on(tmp_path, flow_that_reads(place), "2") == HELD
    with Engine.open(tmp_path, workflows=[flow := flow_that_reads()], build="3") as engine:
        assert engine.sync.get(flow, "a").result() == 0


deployed: list[bool] = []


@workflow
async def reads_once_deployed(ctx: Context) -> float:
    began = time.time() if deployed else 0
    await ctx.wait_for("go")
    return began


def test_a_replay_before_a_deploy_finds_a_new_read(tmp_path, monkeypatch):
    begin(tmp_path, reads_once_deployed)
    monkeypatch.setitem(globals(), "deployed", [True])

    report = Replayer([reads_once_deployed]).replay_id(tmp_path, "a")

    assert "reads the clock" in report.different["a/1"]
