"""Workflow code is held before it uses the wall clock or a random value, and correct code runs."""

import asyncio
import dataclasses
import datetime as dt
import gc
import importlib
import logging
import os
import random
import re
import secrets
import signal
import sys
import time
import types
import uuid
from functools import partial
from time import time as wall

import attrs
import msgspec
import numpy as np
import pydantic
import pytest
import tenacity

import fusee
from fusee import Context, Engine, workflow
from tests.guards.acting import accept, flow_of, outcome_of, settled

LOG = logging.getLogger("shop")
EPOCH = dt.datetime(2000, 1, 1)


@dataclasses.dataclass
class Stamped:
    at: dt.datetime = dataclasses.field(default_factory=dt.datetime.now)


@attrs.define
class Tagged:
    tag: uuid.UUID = attrs.Factory(uuid.uuid4)


class Line(msgspec.Struct):
    text: str
    at: float = msgspec.field(default_factory=time.time)


class Payment(pydantic.BaseModel):
    id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)


class Event(pydantic.BaseModel):
    name: str = ""
    at: dt.datetime = pydantic.Field(default_factory=dt.datetime.now)


class Batch(pydantic.BaseModel):
    events: list[Event]


@pydantic.dataclasses.dataclass
class Visit:
    at: dt.datetime = pydantic.Field(default_factory=partial(dt.datetime.now, dt.UTC))


class Moment(dt.datetime):
    pass


def now_or(given=None):
    return given or dt.datetime.now()


def swallows(_):
    try:
        return time.time()
    except Exception:
        return 0


async def waits_for_the_clock(ctx):
    await ctx.condition(lambda: time.time() > 0)


async def reads_after_a_step(ctx):
    await ctx.step(stamp)
    return stamp()


def stamp() -> float:
    return time.time() + uuid.uuid4().int * 0


def new_event() -> Event:
    return Event()


CLOCKS = {
    "datetime.now": lambda _: dt.datetime.now(dt.UTC),
    "a subclass": lambda _: Moment.now(),
    "date.today": lambda _: dt.date.today(),
    "an alias": lambda _: wall(),
    "a partial": lambda _: partial(time.time_ns)(),
    "gmtime": lambda _: time.gmtime(),
    "strftime": lambda _: time.strftime("%Y"),
    "clock_gettime": lambda _: time.clock_gettime(time.CLOCK_REALTIME),
    "a helper": lambda _: now_or(),
    "a handler of errors": swallows,
    "a condition": waits_for_the_clock,
    "a function that a step has run": reads_after_a_step,
    "another rule's comment": lambda _: time.time(),  # fusee: ignore[io]
    "a dataclass": lambda _: Stamped(),
    "a struct": lambda _: Line("text"),
    "a model": lambda _: Event(name="paid"),
    "a model from a dict": lambda _: Event(**{"name": "paid"}),
    "a validated model": lambda _: Event.model_validate({}),
    "a model from JSON": lambda _: Event.model_validate_json("{}"),
    "a nested model": lambda _: Batch(events=[{"name": "paid"}]),
    "a pydantic dataclass": lambda _: Visit(),
}
RANDOM = {
    "uuid4": lambda _: uuid.uuid4(),
    "uuid7": lambda _: uuid.uuid7(),
    "uuid1": lambda _: uuid.uuid1(),
    "random": lambda _: random.random(),
    "choice": lambda _: random.choice("ab"),
    "no seed": lambda _: random.Random().random(),
    "the system's generator": lambda _: random.SystemRandom().random(),
    "secrets": lambda _: secrets.token_hex(),
    "urandom": lambda _: os.urandom(4),
    "numpy": lambda _: np.random.rand(),
    "numpy without a seed": lambda _: np.random.default_rng(),
    "a sort key": lambda _: sorted("ab", key=lambda _: random.random()),
    "attrs": lambda _: Tagged(),
    "a model": lambda _: Payment(),
}


@pytest.mark.parametrize(
    ("code", "act"),
    [
        *(pytest.param("clock-in-workflow", act, id=name) for name, act in CLOCKS.items()),
        *(pytest.param("random-in-workflow", act, id=f"r {name}") for name, act in RANDOM.items()),
    ],
)
def test_a_run_is_held_before_it_uses_the_value(code, act):
    for _ in range(2):  # The site stays watched.
        info, used = outcome_of(act)

        assert (info.held, used) == (f"diagnostic:{code}", [])
        assert "test_reads.py:" in info.held_text


@pytest.mark.parametrize(
    ("act", "text"),
    [
        (CLOCKS["a helper"], r"datetime.now\(\) at \S+ in now_or \(called from .*use ctx.now\(\)"),
        (CLOCKS["a model"], r"default factory datetime.now of Event.at at .*from ctx.now\(\)"),
        (CLOCKS["a dataclass"], r"default factory datetime.now of Stamped at "),
        (RANDOM["uuid4"], r"with uuid.uuid4\(\) .*use ctx.uuid4\(\).*ignore\[randomness\]"),
        (RANDOM["choice"], r"with random.choice\(\) .*use ctx.rng.choice"),
    ],
)
def test_the_message_names_the_line_and_the_call_to_write(act, text):
    assert re.search(text, outcome_of(act)[0].held_text)


async def logs_a_duration(ctx):
    began = time.time()
    await ctx.step(stamp)
    took = time.time() - began
    ctx.log.info("took %.1f s", took)
    if time.time() - began > 5:
        LOG.warning("slow")


def logs_through_helpers(_):
    LOG.info(f"at {str(now_or()).upper()}, {uuid.uuid4()}")


def reports_when_live(ctx):
    if not ctx.is_replaying:
        os.getenv(str(time.time()))


async def wraps_a_result(ctx):
    return Batch(events=[await ctx.step(new_event)])


def logs_with_a_filter(_):
    def add_id(record):
        record.id = uuid.uuid4()
        return True

    LOG.addFilter(add_id)
    LOG.error("failed")
    LOG.removeFilter(add_id)


def is_interrupted_by_a_collection(_):
    def unfinished(box):
        try:
            yield
        finally:
            box.append(time.time())

    box = []
    box.append(unfinished(box))
    next(box[0])
    del box
    gc.collect()


async def retries_with_jitter(_):
    retrying = tenacity.AsyncRetrying(wait=tenacity.wait_random(0, 0))
    async for attempt in retrying:
        with attempt:
            assert attempt.retry_state.attempt_number > 1


def measures_a_duration(ctx):
    metrics = types.SimpleNamespace(record_metric=lambda *_: None)
    began = wall()
    metrics.record_metric("seconds", wall() - began)


CORRECT = {
    "ctx": lambda ctx: (now_or(ctx.now()), ctx.uuid4(), ctx.random(), ctx.rng.choice("ab")),
    "a seed": lambda _: (random.Random(1).randint(1, 9), np.random.default_rng(1).random()),
    "uuid5": lambda _: uuid.uuid5(uuid.NAMESPACE_DNS, "shop"),
    "perf_counter": lambda _: time.perf_counter(),
    "a given time": lambda _: time.strftime("%Y", time.gmtime(0)),
    "a step": lambda ctx: ctx.step(stamp),
    "a comment": lambda _: time.time(),  # fusee: ignore
    "a comment of the caller": lambda _: now_or(),  # fusee: ignore[clock]
    "given fields": lambda _: (Stamped(EPOCH), Line("", 0), Line("", at=0), Visit(at=EPOCH)),
    "a given field of a model": lambda _: (Event(at=EPOCH), Event.model_validate({"at": EPOCH})),
    "a model from a step": wraps_a_result,
    "a logged duration": logs_a_duration,
    "a measured duration": measures_a_duration,
    "logged helpers": logs_through_helpers,
    "a report that a replay skips": reports_when_live,
    "a log filter": logs_with_a_filter,
    "a finalizer": is_interrupted_by_a_collection,
    "a library": retries_with_jitter,
}


@pytest.mark.parametrize("name", CORRECT)
def test_correct_code_goes_on(name, caplog):
    info, _ = outcome_of(CORRECT[name])

    assert (info.status, info.held_text) == ("completed", None)
    assert "in-workflow" not in caplog.text


def test_the_engine_may_read_a_clock_that_a_test_has_replaced(monkeypatch):
    real_ns = time.time_ns
    monkeypatch.setattr(time, "time_ns", lambda: real_ns() + 1)

    assert outcome_of(lambda ctx: ctx.now())[0].status == "completed"


def test_an_import_may_read_the_clock(tmp_path, monkeypatch):
    (tmp_path / "stamped_module.py").write_text("import time\nAT = time.time()")
    monkeypatch.syspath_prepend(tmp_path)

    info, _ = outcome_of(lambda _: importlib.import_module("stamped_module"))

    del sys.modules["stamped_module"]
    assert info.status == "completed"


def test_a_handler_of_a_process_signal_is_no_workflow_code():
    times = []
    flow = flow_of(lambda _: signal.raise_signal(signal.SIGUSR1), [])

    async def run_on_this_thread():
        async with Engine.open(":memory:", workflows=[flow]) as engine:
            await engine.run(flow, "a")

    before = signal.signal(signal.SIGUSR1, lambda *_: times.append(time.time()))
    try:
        asyncio.run(run_on_this_thread())
    finally:
        signal.signal(signal.SIGUSR1, before)

    assert len(times) == 1


def test_a_query_and_a_validator_may_read_the_clock():
    @workflow
    async def desk(ctx: Context) -> None:
        ctx.on_query("time")(lambda: time.time() + 1)
        ctx.on_update("book")(lambda: "booked").validator(lambda: time.time() and None)
        await ctx.wait_for("go")

    with Engine.open(":memory:", workflows=[desk]) as engine:
        run = engine.sync.start(desk, "a")
        settled(run)

        assert run.query("time") > 0
        assert run.update("book") == "booked"


@pytest.mark.parametrize(
    "settings", [{"strict": False}, {"diagnostics": {"clock-in-workflow": "warn"}}]
)
def test_a_warning_lets_the_run_go_on(settings, caplog):
    info, used = outcome_of(lambda _: [time.time() for _ in range(3)], **settings)

    assert (info.status, len(used)) == ("completed", 1)
    assert caplog.text.count("[clock-in-workflow]") == 1


def test_an_operator_lets_one_run_go_on(tmp_path):
    flow = flow_of(CLOCKS["an alias"], [])
    with Engine.open(tmp_path, workflows=[flow]) as engine:
        one, other = (engine.sync.start(flow, name) for name in "ab")
        assert "--accept clock-in-workflow" in settled(one).held_text

        accept(tmp_path, "a", "clock-in-workflow")

        assert (settled(one).status, bool(settled(other).held)) == ("completed", True)


def test_no_function_is_replaced():
    outcome_of(CLOCKS["datetime.now"])

    assert time.time is wall
    assert {type(one) for one in (time.time, os.urandom, dt.datetime.now)} == {type(len)}


def test_a_workflow_without_a_module_keeps_no_engine_from_opening():
    async def nameless(ctx):
        return 1

    nameless.__module__ = None
    flow = fusee.workflow(nameless)

    with fusee.Engine.open(":memory:", workflows=[flow]) as engine:
        assert engine.sync.run(flow, "a") == 1
