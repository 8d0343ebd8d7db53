"""The host's test mode: seeds, faults, virtual time and the checks."""

import itertools
import os
import random
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from fusee.io.encryption.keys import format_key
from tests.host.driver import HANG_S, Cancelled, Continue, Failure, Program, Stopped

pytestmark = pytest.mark.real
FAULTS = {"crash": 0.3, "flush_fail": 0.03, "evict": 0.2}
SEEDS = range(3)
DAY_US = 86_400_000_000
LOADS = itertools.count()


def echo(value, _attempt):
    return value


def render(value, _attempt):
    return value


def jittery(value, attempt):
    time.sleep(random.random() / 500)
    attempt.send("heartbeat", details=1)
    attempt.write("parts", value)
    return value


def fails_twice(_value, attempt):
    if attempt.message["attempt"] < 3:
        raise ValueError("not yet")
    return "done"


async def fan(ctx):
    ops = [ctx.step("part", jittery, [number, ctx.draw("uuid")]) for number in range(4)]
    values = [await op for op in ops]
    await ctx.op("sleep", duration="1h")
    return [values, ctx.draw("now"), ctx.draw("random")]


async def leaf(ctx, value):
    await ctx.op("sleep", duration="1d")
    return await ctx.step("render", None, value, pool="elsewhere")


async def family(ctx, total):
    total += await ctx.op("wait", name="add")
    kid = f"kid-{ctx.begin['ordinal']}"
    total = await ctx.op("child", workflow="leaf", workflow_id=kid, input=total)
    return total if ctx.begin["ordinal"] == 3 else Continue(total)


async def monthly(ctx):
    async def later(value):
        await ctx.op("sleep", duration="30d")
        return value

    ctx.on("update", "later", later)
    await ctx.op("wait", name="go")
    await ctx.step("flaky", fails_twice, retry={"initial": "15d", "factor": 1, "jitter": 0})
    ctx.do("write", stream="news", value="late")


async def slow(ctx, timeout):
    try:
        await ctx.step("slow", lambda _, attempt: attempt.sleep("2h"), timeout=timeout)
    except Cancelled:
        return await ctx.step("undo", echo, "undone")
    except Failure as failure:
        return failure.error["type"]
    return "finished"


async def blocked(ctx):
    def until_stopped(_value, attempt):
        attempt.stop.wait(HANG_S)
        raise Stopped

    await ctx.step("blocked", until_stopped, timeout=0.1)


async def restless(ctx):
    while True:
        await ctx.step("poll", echo)


async def rarely_differs(ctx, what):
    differs = next(LOADS) % 15 == 0
    await ctx.step(f"pay-{differs and what == 'name'}", echo, differs and what == "input")


async def always_differs(ctx, what):
    load = next(LOADS)

    async def count(_value):
        return what == "update" and load

    ctx.on("update", "count", count)
    ctx.on("query", "count", lambda _: 0)
    ctx.do("write", stream="news", value=what == "item" and load)
    await ctx.step(f"pay-{what == 'name' and load}", echo)


WORKFLOWS = [fan, leaf, family, monthly, slow, blocked, restless, rarely_differs, always_differs]


class Simulation(Program):
    def __init__(self, settings=None, **fields):
        super().__init__(
            WORKFLOWS,
            steps=[render],
            dir=":memory:",
            features=["batches", "simulation"],
            queues=[{"name": "one", "concurrency": 1}],
            settings=settings or {},
            simulation=fields,
        )

    def reseed(self, seed):
        assert self.ask("reseed", seed=seed)[0] == 200

    def report(self, replays=0):
        return self.ask("report", replays=replays)[1]

    def days(self):
        return self.ask("skip", duration=0)[1] / DAY_US

    def effects(self):
        report = self.report(replays=2)
        assert report["problems"] == [], report["trace"]
        return [(one["name"], one.get("input")) for one in report["calls"] if one.get("effect")]


@pytest.fixture(scope="module")
def faulty(tmp_path_factory):
    key_file = tmp_path_factory.mktemp("simulation") / "key"
    key_file.touch(0o600)
    key_file.write_text(format_key(os.urandom(32)))
    program = Simulation({"encryption_key_file": str(key_file)}, faults=FAULTS)
    yield program
    assert program.close() == 0
    assert program.runs == {}


@pytest.fixture(params=SEEDS)
def sim(faulty, request):
    faulty.reseed(request.param)
    return faulty


@pytest.fixture(scope="module")
def faultless():
    program = Simulation(settings={"strict": False}, events_max=5_000)
    yield program
    program.kill()


@pytest.fixture
def calm(faultless):
    faultless.reseed(0)
    return faultless


def fan_out(program, seed):
    program.reseed(seed)
    program.start(fan, "a")
    return program.result("a"), program.report(replays=1)


def test_a_seed_repeats_its_execution_however_long_the_steps_take(faulty):
    first = [fan_out(faulty, seed) for seed in SEEDS]

    assert [fan_out(faulty, seed) for seed in reversed(SEEDS)] == first[::-1]
    assert len({report["crashes"] for _, report in first}) > 1
    assert all(f"seed={seed};" in first[seed][1]["trace"] for seed in SEEDS)


def test_some_seed_repeats_a_finished_step_whose_effect_counts_once(faulty):
    seeds = [fan_out(faulty, seed)[1]["calls"] for seed in SEEDS]

    assert any(sum("value" in call for call in calls) > 4 for calls in seeds)
    assert all(sum("effect" in call for call in calls) == 4 for calls in seeds)


def test_calls_take_effect_once_across_crashes_children_and_continued_runs(sim):
    assert sim.start(family, "a", 0)["started"]
    for amount in (1, 10, 100):
        sim.call("POST", "/runs/a/signals/add", amount)

    assert sim.result("a") == 111
    assert sim.effects() == [("render", 1), ("render", 11), ("render", 111)]


def test_time_skips_for_an_update_a_retry_and_a_stream(sim):
    began = sim.days()
    sim.start(monthly, "a")

    assert sim.call("POST", "/runs/a/updates/later?wait=1m", 7)["result"] == 7
    assert round(sim.days() - began, 3) == 30
    sim.call("POST", "/runs/a/signals/go")
    assert sim.call("GET", "/runs/a/streams/news?wait=1m").count('"late"') == 1
    assert sim.ask("read", workflow_id="a", stream="news")[1]["entries"][0]["value"] == "late"
    assert round(sim.days() - began, 3) == 60
    assert sim.effects() == [("flaky", None)]


def test_time_skips_for_a_queue_and_a_reset_run(sim):
    began = sim.days()
    for name in "ab":
        sim.start(leaf, name, name, queue="one")
    assert sim.result("b") == "b"

    assert sim.call("POST", "/runs/b/reset", {"to": 1, "repeat_effects": True})["ordinal"] == 2
    assert sim.result("b") == "b"
    assert round(sim.days() - began, 3) == 3
    assert sim.effects() == [("render", "a"), ("render", "b"), ("render", "b")]


def test_a_step_that_takes_virtual_time_ends_times_out_or_is_cancelled(sim):
    for name, timeout in (("a", "3h"), ("b", "1h"), ("c", "3h")):
        sim.start(slow, name, timeout)
    sim.call("POST", "/runs/c/cancel")

    assert [sim.result(name) for name in "abc"] == ["finished", "StepTimeout", "undone"]
    assert sorted(sim.effects()) == [("slow", None), ("undo", "undone")]


def test_a_crash_on_request_stops_a_step_and_the_next_process_repeats_it(calm):
    calm.start(slow, "a", "3h")
    calm.ask("crash")

    assert calm.result("a") == "finished"
    calls = calm.report()["calls"]
    assert [(call["life"], "effect" in call) for call in calls] == [(1, False), (2, True)]


def test_a_step_can_call_the_engine(sim, monkeypatch):
    def start_another(value, _attempt):
        return sim.start(monthly, value, on_conflict="use_existing")["id"]

    monkeypatch.setitem(sim.steps, "render", start_another)
    sim.start(leaf, "a", "inner")

    assert sim.result("a") == "inner"
    assert sim.call("GET", "/runs/inner")["status"] == "running"


def test_time_stands_still_until_the_program_says_that_it_waits(calm, monkeypatch):
    calm.start(leaf, "a", 1)
    asked = threading.Event()
    monkeypatch.setattr(calm, "on_idle", asked.set)
    with ThreadPoolExecutor() as pool:
        result = pool.submit(calm.result, "a")
        assert asked.wait(HANG_S)
        status = calm.call("GET", "/runs/a")["status"]
        monkeypatch.undo()
        calm.send("waiting")

        assert (status, result.result()) == ("running", 1)


def test_time_passes_at_its_real_speed_beside_a_step_that_blocks(calm):
    calm.start(blocked, "a")

    assert "StepTimeout" in calm.end("a")["error"]["type"]


@pytest.mark.parametrize(
    ("workflow", "text"),
    [(monthly, r"is stuck(.|\n)*run a/1 of monthly waits for .*go"), (restless, "5,000 events")],
)
def test_a_wait_that_cannot_end_fails_with_its_reason(calm, workflow, text):
    calm.start(workflow, "a")
    _, body = calm.ask("result", workflow_id="a")

    assert re.search(text, body["error"]["message"])
    assert calm.report()["problems"] == [body["error"]["message"]]


@pytest.mark.parametrize(("what", "text"), [("name", "pay-True"), ("input", "another input")])
def test_twenty_replays_find_a_rare_difference_even_in_a_deleted_run(calm, what, text):
    calm.start(rarely_differs, "a", what)
    calm.ask("skip", duration="30d")
    assert calm.ask("result", workflow_id="a")[0] == 404
    assert calm.report()["problems"] == []

    (problem,) = calm.report(replays=20)["problems"]
    assert text in problem


@pytest.mark.parametrize(
    ("what", "text"),
    [("update", "result of an update"), ("item", "item of a stream"), ("name", "pay-"), ("", "")],
)
def test_replays_compare_the_outputs_of_a_run_that_was_queried_after_its_end(calm, what, text):
    calm.start(always_differs, "a", what, update={"name": "count"})
    calm.result("a")
    calm.ask("call", method="POST", path="/runs/a/queries/count")

    problems = calm.report(replays=2)["problems"]

    assert [text in problem for problem in problems] == ([True] if what else [])


def test_a_report_is_utf_8_even_if_a_step_has_returned_other_bytes(calm, monkeypatch):
    write = calm.write

    def spoil(data):
        write(data.replace(b"?", b"\xff") if b'"finish"' in data else data)

    monkeypatch.setattr(calm, "write", spoil)
    calm.start(leaf, "a", "?")

    assert calm.end("a")["status"] == "failed"
    assert calm.report()["calls"][0]["value"] == "\ufffd"


def test_a_setting_that_needs_the_network_is_refused(open_host):
    program = open_host([], dir=":memory:", simulation={}, settings={"api": "127.0.0.1:47391"})

    assert "remove the setting `api`" in program.first["error"]["message"]
