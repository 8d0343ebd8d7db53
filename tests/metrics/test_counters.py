"""An engine counts its committed work exactly once, and nothing during replay."""

from __future__ import annotations

import asyncio
import json
import sqlite3
import threading
from contextlib import suppress

import pytest

from fusee import Context, Engine, FuseeError, Retry, workflow
from fusee.admin.health.pages import page_of
from fusee.base.measurements import WORKFLOW_LABELS_MAX, Histogram, Measurements
from fusee.engine.meter import SAMPLES_MAX
from fusee.runtime import metrics_service
from fusee.store.search.executor import SearchExecutor
from sim.harness.engine_group import Group
from tests.admin.scrapes import Scrape, scrape
from tests.support.aio import in_loop, until
from tests.support.apps.counter_app import add_one, count_up
from tests.support.fakes.held_writes import SlowDisk
from tests.support.groups.clusters import replicas
from tests.support.virtual_time import run_in_virtual_time


async def nothing() -> None:
    """Its record is the same as that of a sleep."""


def refuse() -> None:
    raise ValueError("no")


@workflow
async def varied(ctx: Context) -> None:
    await ctx.step(nothing)
    await asyncio.gather(ctx.sleep(0.001), ctx.step(nothing))
    await ctx.wait_for("never", timeout=0.001, default=None)
    await ctx.external("listener").signal("go")
    with suppress(FuseeError):
        await ctx.external("nobody").signal("go")
    await ctx.options(retry=Retry(attempts=3, initial=0.001)).step(refuse)


@workflow
async def listener(ctx: Context) -> None:
    await ctx.step(add_one, 0)
    await ctx.wait_for("go")
    await ctx.step(add_one, 1)


@workflow(hold_on=(KeyError,))
async def buggy(ctx: Context) -> None:
    raise KeyError


@workflow
async def insists(ctx: Context, delay: str) -> None:
    await ctx.options(retry=Retry(None, initial=delay, max=delay)).step(refuse)


def measured(engine: Engine) -> Engine:
    assert engine.health is not None
    return engine


def scraped(engine: Engine) -> Scrape:
    """Scrape without waiting for the next tick."""
    engine.runtime.services[-1].tick()
    return scrape(engine._health_monitor().read_vitals())


async def until_metric(engine: Engine, value: float | None, name: str, **labels: str) -> Scrape:
    return await until(
        lambda: scraped(engine), lambda found: found.get(name, **labels) == value, every_s=0.02
    )


@pytest.mark.stays("how often timers fire")
@in_loop
async def test_steps_are_told_from_sleeps_waits_and_messages(tmp_path):
    async with measured(Engine.open(tmp_path, workflows=[varied, listener])) as engine:
        before = scraped(engine)
        listening = await engine.start(listener, "listener")
        with pytest.raises(FuseeError):
            await engine.run(varied, "varied")
        await listening.result()
        found = await until_metric(engine, 0, "fusee_runs_open")
        assert not engine.runtime.core.meter._not_steps

    assert before.get("fusee_steps_total", workflow="varied", outcome="failed") == 0
    assert found.nonzero("fusee_steps_total") == {
        ("completed", "varied"): 2,
        ("failed", "varied"): 1,
        ("completed", "listener"): 2,
    }
    assert found.nonzero("fusee_step_retries_total") == {("varied",): 2}
    assert found.nonzero("fusee_runs_started_total") == {("varied",): 1, ("listener",): 1}
    assert found.nonzero("fusee_runs_finished_total") == {
        ("failed", "varied"): 1,
        ("completed", "listener"): 1,
    }
    assert found.get("fusee_timer_lateness_seconds_count") == 4
    assert found.get("fusee_log_written_bytes_total") > 0
    for name in ("commit_duration", "step_gate_wait", "log_write_duration"):
        assert found.get(f"fusee_{name}_seconds_count") > 0, name


@in_loop
async def test_the_signals_that_a_run_ends_without_reading_are_counted(tmp_path):
    async with measured(Engine.open(tmp_path, workflows=[listener])) as engine:
        run = await engine.start(listener, "listener")
        for name in ("og", "og", "go"):
            await run.signal(name)
        await run.result()

        found = await until_metric(engine, 0, "fusee_runs_open")

    assert found.nonzero("fusee_signals_unread_total") == {("listener",): 2}
    assert found.get("fusee_diagnostics_total", code="unread-signals") == 1


async def release(disk: SlowDisk) -> None:
    """Complete a write from the loop, as a disk does: the commit may start an async step."""
    asyncio.get_running_loop().call_soon(disk._submitter.release)
    await disk.settle()


@in_loop
async def test_nothing_is_counted_before_its_commit():
    disk = SlowDisk()
    async with measured(disk.engine([count_up])) as engine:
        running = asyncio.ensure_future(engine.run(count_up, "one", 1))
        await disk.settle()
        assert scraped(engine).nonzero("fusee_runs_started_total") == {}
        run = engine.runtime.core.table.latest("one")
        while run.is_open:
            await release(disk)

        assert scraped(engine).nonzero("fusee_runs_started_total") == {("count_up",): 1}
        assert scraped(engine).nonzero("fusee_steps_total") == {}

        await release(disk)
        await running
        assert scraped(engine).nonzero("fusee_steps_total") == {("completed", "count_up"): 1}
        await disk.drain()


@pytest.mark.stays("how many events are replayed")
@in_loop
async def test_replay_counts_no_run_and_no_step(tmp_path):
    async with measured(Engine.open(tmp_path, workflows=[listener])) as engine:
        await engine.start(listener, "one")
        await until_metric(engine, 1, "fusee_steps_total", workflow="listener", outcome="completed")

    async with Engine.open(tmp_path, workflows=[listener]) as engine:
        assert engine.runtime.measurements is None
        run = measured(engine).get(listener, "one")
        await run.signal("go")
        await run.result()
        found = scraped(engine)

    assert found.nonzero("fusee_steps_total") == {("completed", "listener"): 1}
    assert found.nonzero("fusee_runs_started_total") == {}
    assert found.get("fusee_replayed_events_total") == 1


@in_loop
async def test_held_runs_include_parked_runs_without_code(tmp_path):
    async with measured(Engine.open(tmp_path, workflows=[listener])) as engine:
        await engine.start(listener, "one")
        await until_metric(engine, 1, "fusee_steps_total", workflow="listener", outcome="completed")
        engine.runtime.scheduler.parking.park(engine.runtime.core.table.latest("one"))

    async with measured(Engine.open(tmp_path, workflows=[buggy])) as engine:
        found = await until_metric(
            engine, 1, "fusee_runs_held", workflow="_other", reason="no-code"
        )
        assert found.get("fusee_runs_open") == 1

        await engine.start(buggy, "two")
        await until_metric(engine, 1, "fusee_runs_held", workflow="buggy", reason="hold_on")

        await engine.options(on_conflict="terminate_existing").start(buggy, "one")
        found = await until_metric(engine, 2, "fusee_runs_held", workflow="buggy", reason="hold_on")

    assert found.nonzero("fusee_runs_held") == {("hold_on", "buggy"): 2}
    assert found.nonzero("fusee_runs_finished_total") == {("terminated", "_other"): 1}


@pytest.mark.slow
@in_loop
async def test_retrying_runs_are_counted_by_attempt_even_if_they_are_parked(tmp_path, monkeypatch):
    monkeypatch.setattr(metrics_service, "RETRYING_PAUSE_S_MIN", 0.0)
    name = "fusee_runs_retrying"
    async with measured(Engine.open(tmp_path, workflows=[insists])) as engine:
        await engine.start(insists, "slow", "1h")
        await until_metric(engine, 1, name, workflow="insists", attempt="2-4")
        engine.runtime.scheduler.parking.park(engine.runtime.core.table.latest("slow"))

    async with measured(Engine.open(tmp_path, workflows=[insists])) as engine:
        fast = await engine.start(insists, "fast", "1ms")
        await until_metric(engine, 1, name, workflow="insists", attempt="20+")
        await fast.pause()
        paused = await until_metric(engine, 0, name, workflow="insists", attempt="20+")

    assert paused.nonzero(name) == {("2-4", "insists"): 1}


@in_loop
async def test_closing_waits_for_a_count_of_held_runs_that_is_under_way(tmp_path, monkeypatch):
    began, ends = threading.Event(), []

    def endless(finder, *_):
        began.set()
        try:
            finder._connection.execute(
                "WITH RECURSIVE up (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM up)"
                " SELECT count(*) FROM up"
            )
        except sqlite3.OperationalError as error:
            ends.append((str(error), finder._connection.in_transaction))  # Raises if it is closed.
            raise

    monkeypatch.setattr(SearchExecutor, "count", endless)
    async with measured(Engine.open(tmp_path, workflows=[listener])):
        await asyncio.to_thread(began.wait)

    assert ends == [("interrupted", False)]


def test_a_busy_engine_counts_every_step_and_times_few(tmp_path):
    async def work(engine):
        await measured(engine).run(count_up, "chain", 1_000)
        return scraped(engine), page_of("status.json", "", engine._health_monitor().read_vitals())

    found, status = run_in_virtual_time(work, tmp_path, count_up)

    assert found.nonzero("fusee_steps_total") == {("completed", "count_up"): 1_000}
    timed = found.get("fusee_step_function_duration_seconds_count", workflow="count_up")
    assert SAMPLES_MAX <= timed < 100
    assert 32 < found.get("fusee_log_write_duration_seconds_count") < 500
    assert found.get("fusee_log_written_bytes_total") >= 1_000 * 512
    assert found.get("fusee_log_batch_groups_bucket", le="1") > 0
    assert "measurements" not in json.loads(status.body)


@pytest.mark.real
@in_loop
async def test_a_group_counts_each_step_once_across_a_handover(tmp_path):
    async with replicas(tmp_path, listener) as group:
        engines = [measured(engine) for engine in group.engines.values()]
        first = await group.primary()
        old = group.engines[first]
        runs = [await old.start(listener, f"run-{number}") for number in range(5)]
        await until_metric(old, 5, "fusee_steps_total", workflow="listener", outcome="completed")
        await group.hand_over(first)
        new = group.engines[await group.primary(but=first)]
        for run in runs:
            await run.signal("go")
            await run.result()
        await until_metric(new, 0, "fusee_runs_open")
        deposed = await until_metric(old, None, "fusee_runs_open")

        steps = [sum(scraped(one).nonzero("fusee_steps_total").values()) for one in engines]
        assert sorted(steps) == [0, 5, 5]
        assert {"fusee_runs_held", "fusee_runs_retrying"}.isdisjoint(deposed.names)
        assert deposed.nonzero("fusee_peer_messages_sent_total")
        assert deposed.nonzero("fusee_peer_messages_received_total")


@in_loop
async def test_a_deposed_primary_never_counts_what_it_did_not_commit():
    group = Group()
    async with group.joined(count_up) as first, group.joined(count_up) as second:
        measured(first.engine)
        group.elect(first)
        await group.settle()
        core = first.engine.runtime.core
        lost = asyncio.ensure_future(first.engine.start(count_up, "lost", 0))
        await until(lambda: core.log.appended != core.log.committed)
        group.elect(second)
        await group.finish(lost)
        group.elect(first)
        await group.settle()
        for name in "abc":  # The tickets of the new reign pass those of the old one.
            await group.finish(first.engine.run(count_up, name, 0))

        assert scraped(first.engine).nonzero("fusee_runs_started_total") == {("count_up",): 3}


def test_workflow_labels_are_bounded():
    measurements = Measurements(f"flow-{number:03}" for number in range(500))

    assert len(measurements.workflows) == WORKFLOW_LABELS_MAX + 1
    labels = [measurements.label_of(name) for name in ("flow-000", "flow-499", "unknown")]
    assert labels == ["flow-000", "_other", "_other"]


def test_a_value_on_a_bound_is_in_that_bucket():
    histogram = Histogram((1.0, 2.0))
    for value in (0.0, 1.0, 1.5, 2.5):
        histogram.observe(value)

    assert (histogram.counts, histogram.total) == ([2, 1, 1], 5.0)


@in_loop
async def test_the_engine_is_blamed_for_workflow_code_but_not_for_the_application(monkeypatch):
    blocked_ns = 0

    def block(time_s: int) -> None:
        nonlocal blocked_ns
        blocked_ns += time_s * 10**9

    @workflow
    async def computes(ctx: Context) -> None:
        block(2)

    async with measured(Engine.open(":memory:", workflows=[computes])) as engine:
        monkeypatch.setattr(engine.runtime.core.meter, "_monotonic_ns", lambda: blocked_ns)
        before = scraped(engine).get("fusee_event_loop_block_seconds_sum")
        block(5)
        await engine.run(computes, "one")
        after = scraped(engine).get("fusee_event_loop_block_seconds_sum")

    assert after - before == pytest.approx(2)
