"""A query that changes its run is refused and undone, and one that only reads is answered."""

import asyncio
from collections import defaultdict, deque
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import count

import msgspec
import pydantic
import pytest

from fusee import Context, QueryFailed, ReadOnlyViolation, workflow
from fusee.sdk.query_checks import CALLS_PER_CHECK, FIRST_CALLS
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

METRICS = {"queries": 0}


@dataclass
class Desk:
    tickets: list[str] = field(default_factory=lambda: ["first", "second"])
    approver: str | None = None
    served: int = 0

    def take(self):
        return self.tickets.pop(0)

    def approve(self):
        self.approver = "ann"

    def count_if_open(self):
        if self.approver:
            self.served += 1

    @cached_property
    def size(self):
        return len(self.tickets)

    def longest(self):
        if getattr(self, "_longest", None) is None:
            self._longest = max(self.tickets, key=len)
        return self._longest


class Line(msgspec.Struct):
    cents: int


class Order(pydantic.BaseModel):
    notes: dict[str, list[str]]


# Each of these makes the state of a run. It returns a handler, and a function that shows the state.


def pops():
    tickets = ["first", "second"]
    return lambda: tickets.pop(0), lambda: tickets


def is_a_builtin_method():
    tickets = deque("ab")
    return tickets.popleft, lambda: list(tickets)


def assigns():
    total = 0

    def add():
        nonlocal total
        total += 1

    return add, lambda: total


def is_a_method():
    desk = Desk()
    return desk.take, lambda: desk.tickets


def calls_a_command():
    desk = Desk()
    return lambda: desk.approve(), lambda: desk.approver  # noqa: PLW0108


def sets_a_slot():
    line = Line(1)
    return partial(setattr, line, "cents", 2), lambda: line.cents


def changes_a_model():
    order = Order(notes={"a": []})
    return lambda: order.notes["a"].append("seen"), order.model_dump


def advances(make):
    def advance():
        numbers = make()
        return lambda: next(numbers), lambda: next(numbers)

    return advance


def drains_a_queue():
    queue = asyncio.Queue()
    queue.put_nowait("first")
    return queue.get_nowait, queue.qsize


def flow_of(make_state):
    @workflow(name="desk")
    async def desk(ctx: Context) -> str:
        handler, show = make_state()
        ctx.on_query("ask")(handler)
        await ctx.wait_for("go")
        return repr(show())

    return desk


async def final_state(world, run):
    await run.signal("go")
    return await world.finish(run.result())


CHANGES = [
    *(pops, is_a_builtin_method, assigns, is_a_method, calls_a_command, sets_a_slot),
    *(changes_a_model, drains_a_queue, advances(count), advances(lambda: iter([1, 2]))),
    advances(lambda: (number for number in (1, 2))),
]


@pytest.mark.parametrize("make_state", CHANGES)
@in_loop
async def test_a_change_is_refused_and_undone(make_state):
    async with opened(flow := flow_of(make_state)) as world:
        run = await world.engine.start(flow, "a")

        for _ in range(2):
            with pytest.raises(ReadOnlyViolation, match="changed the state of its run"):
                await run.query("ask")

        assert await final_state(world, run) == repr(make_state()[1]())


@in_loop
async def test_a_handler_that_fails_after_its_change_is_undone_too():
    def pops_and_fails():
        tickets = ["first"]
        return lambda: int(tickets.pop()), lambda: tickets

    async with opened(flow := flow_of(pops_and_fails)) as world:
        run = await world.engine.start(flow, "a")

        with pytest.raises(QueryFailed):
            await run.query("ask")

        assert await final_state(world, run) == "['first']"


def builds_an_answer():
    desk = Desk()

    def describe():
        lines = sorted(desk.tickets)
        lines.append(str(vars(desk)))
        return len(lines)

    return describe, lambda: vars(desk)


def fills_a_property():
    desk = Desk()
    return lambda: desk.size, lambda: vars(desk)


def fills_a_private_attribute():
    desk = Desk()
    return desk.longest, lambda: vars(desk)


def reads_a_default():
    counts = defaultdict(int)
    return lambda: counts["a"], lambda: dict(counts)


def counts_in_a_global():
    metrics = METRICS
    return lambda: metrics.update(queries=metrics["queries"] + 1), int


@pytest.mark.parametrize(
    "make_state",
    [
        *(builds_an_answer, fills_a_property, fills_a_private_attribute),
        *(reads_a_default, counts_in_a_global),
    ],
)
@in_loop
async def test_a_handler_that_reads_is_answered_and_leaves_no_cache(make_state):
    async with opened(flow := flow_of(make_state)) as world:
        run = await world.engine.start(flow, "a")

        assert await run.query("ask") == make_state()[0]()
        assert await final_state(world, run) == repr(make_state()[1]())


@pytest.mark.parametrize("state", ["finished", "paused"])
@pytest.mark.parametrize(("make_state", "answer"), [(pops, None), (fills_a_property, 2)])
@in_loop
async def test_each_waiting_query_of_a_run_that_is_not_live_gets_the_recorded_state(
    make_state, answer, state
):
    async with opened(flow := flow_of(make_state)) as world:
        run = await world.engine.start(flow, "a")
        await world.settle()
        await (final_state(world, run) if state == "finished" else run.pause())

        queries = (run.query("ask") for _ in range(3))
        answers = await world.finish(asyncio.gather(*queries, return_exceptions=True))

    assert [None if isinstance(one, ReadOnlyViolation) else one for one in answers] == [answer] * 3


def flow_that_changes_later(pick):
    @workflow(name="desk")
    async def desk(ctx: Context) -> None:
        desk = Desk()
        ctx.on_query("ask")(pick(desk))
        await ctx.wait_for("open")
        desk.approver = "ann"
        await ctx.wait_for("never")

    return desk


async def calls_until_refused(pick):
    async with opened(flow := flow_that_changes_later(pick)) as world:
        run = await world.engine.start(flow, "a")
        for _ in range(FIRST_CALLS + 1):
            await run.query("ask")
        await run.signal("open")
        await world.settle()
        for calls in range(2 * CALLS_PER_CHECK):
            try:
                await run.query("ask")
            except ReadOnlyViolation:
                with pytest.raises(ReadOnlyViolation):
                    await run.query("ask")
                return calls
    return None


@pytest.mark.parametrize(
    "pick",
    [lambda desk: desk.count_if_open, lambda desk: lambda: desk.approver and desk.tickets.pop()],
)
@in_loop
async def test_a_handler_whose_own_code_writes_is_always_checked(pick):
    assert await calls_until_refused(pick) == 0


@in_loop
async def test_any_other_handler_is_checked_in_a_sample():
    assert await calls_until_refused(lambda desk: lambda: desk.count_if_open() or 0)
