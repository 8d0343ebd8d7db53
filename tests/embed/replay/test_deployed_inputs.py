"""What a changed input means depends on the build that has recorded its call (J-14)."""

import logging
from contextlib import asynccontextmanager
from dataclasses import dataclass
from itertools import count, cycle

import pytest

from fusee import Context, workflow
from fusee.record.kinds import Scheduled
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.run_levels import started_at

pytestmark = pytest.mark.since_level(7, "the table is that of this level")
calls = []
"""What the code of this process does before its wait: functions of the context."""


@dataclass
class Order:
    cents: int


@dataclass
class NewOrder:
    cents: int
    currency: str = "EUR"


async def charge(order: Order) -> None: ...
async def new_charge(order: NewOrder) -> None: ...
async def notify(channel: str) -> None: ...
async def bill(cents: int) -> int:
    return cents


async def shop(ctx: Context) -> str:
    for call in calls:
        await call(ctx)
    await ctx.wait_for("go")
    await ctx.step(notify, "done")
    await ctx.wait_for("go")
    return "done"


SHOP, SHOP_2 = workflow(shop), workflow(version="2")(shop)


def steps(function, *values, name=None):
    name = name or function.__name__
    return [lambda ctx, value=value: ctx.step(name, function, value) for value in values]


REORDERED = steps(notify, "sms", "mail"), steps(notify, "mail", "sms")
MOVED = steps(bill, 10, 20), steps(bill, 20, 30)
FIELDS = steps(charge, Order(990)), steps(new_charge, NewOrder(990), name="charge")
CHANGED = steps(notify, "hello"), steps(notify, "welcome")
_NUMBERS = count()
VARYING = ([lambda ctx: ctx.step(bill, next(_NUMBERS))],) * 2


def pages(size):
    async def send_page(page: int, size: int) -> None: ...

    async def export(ctx):
        for page in range(2):
            await ctx.step("send_page", send_page, page, size)
            if not page:
                await ctx.wait_for("go")

    return [export]


PAGED = pages(2), pages(4)


async def recorded(code, build, ids=("a",)):
    calls[:] = code
    async with opened(SHOP, build=build) as world:
        for one in ids:
            await world.engine.start(SHOP, one)
        await world.settle()
        return world.log


@asynccontextmanager
async def replayed(log, code, build, ids=("a",), **settings):
    calls[:] = code
    async with opened(SHOP, SHOP_2, log=log, build=build, **settings) as world:
        for one in ids:
            await world.engine.get(SHOP, one).signal("go")
        await world.settle()
        yield world


def lines(caplog):
    records = [record for record in caplog.records if hasattr(record, "fusee_code")]
    return [(record.levelname, record.fusee_code) for record in records]


@pytest.fixture(autouse=True)
def information(caplog):
    caplog.set_level(logging.INFO, "fusee")


@pytest.mark.stays("how often a run is replayed")
@pytest.mark.parametrize(
    ("change", "old", "new", "level", "code"),
    [
        (REORDERED, "v1", "v1", "WARNING", "reordered-calls"),
        (REORDERED, "v1", "v2", "INFO", "reordered-calls"),
        (REORDERED, None, "v2", "WARNING", "reordered-calls"),
        (FIELDS, "v1", "v1", "WARNING", "changed-input"),
        (FIELDS, "v1", "v2", "INFO", None),
        (FIELDS, "v1", None, "WARNING", "changed-input"),
        (CHANGED, "v1", "v1", "WARNING", "changed-input"),
        (CHANGED, "v1", "v2", "WARNING", "changed-by-deploy"),
        (CHANGED, None, None, "WARNING", "changed-input"),
    ],
)
@in_loop
async def test_a_change_that_replays_repeat_holds_no_run(caplog, change, old, new, level, code):
    log = await recorded(change[0], old)

    async with replayed(log, change[1], new) as world:
        held = world.held("a")
        counted = [tally.code for tally in world.core.diagnostics.tallies()]

    assert held is None
    assert lines(caplog) == ([(level, code)] if code else [])
    assert counted == ([] if level == "INFO" else [code])
    assert ("fields with defaults were added" in caplog.text) == (code is None)
    assert ("no deploy explains it" in caplog.text) == (old == new == "v1")


@pytest.mark.since_level(9, "an older run may have gone on with such inputs")
@pytest.mark.parametrize(("old", "new"), [("v1", "v1"), ("v1", "v2"), (None, None)])
@in_loop
async def test_an_input_that_differs_at_each_replay_holds_the_run(old, new):
    log = await recorded(VARYING[0], old)

    async with replayed(log, VARYING[1], new) as world:
        held = world.held("a")

    assert held.reason == "diagnostic:changed-input"
    assert "each replay passes step 'bill' at position 1 another input" in held.text


@pytest.mark.since_level(9, "an older run may have gone on with such inputs")
@pytest.mark.stays("how often a run is replayed")
@in_loop
async def test_an_input_that_differs_only_in_the_first_replay_holds_the_run():
    cents = iter([1, 2, 1])
    code = [lambda ctx: ctx.step(bill, next(cents))]

    async with replayed(await recorded(code, "v1"), code, "v1") as world:
        assert world.held("a").reason == "diagnostic:changed-input"


@pytest.mark.parametrize("settings", [{"strict": False}, {"check_inputs": False}])
@pytest.mark.stays("how often a run is replayed")
@in_loop
async def test_settings_make_a_warning_of_such_an_input(caplog, settings):
    async with replayed(await recorded(VARYING[0], "v1"), VARYING[1], "v1", **settings) as world:
        assert (world.held("a"), lines(caplog)) == (None, [("WARNING", "changed-input")])


@pytest.mark.parametrize("change", [VARYING, PAGED], ids=["varying", "paged"])
@in_loop
async def test_a_run_of_an_earlier_level_is_held_for_neither(change):
    with started_at(9 - 1):
        log = await recorded(change[0], "v1")

    async with replayed(log, change[1], "v2") as world:
        assert world.held("a") is None


@in_loop
async def test_a_second_replay_may_pass_keys_in_another_order():
    async def tag(tags: dict[str, int]) -> None: ...

    orders = cycle([{"a": 1, "b": 3}, {"b": 3, "a": 1}])
    log = await recorded(steps(tag, {"a": 1, "b": 2}), "v1")

    async with replayed(log, [lambda ctx: ctx.step("tag", tag, next(orders))], "v2") as world:
        assert world.held("a") is None


@pytest.mark.since_level(9, "an older run may have gone on in such a loop")
@pytest.mark.parametrize(("old", "new"), [("v1", "v1"), ("v1", "v2"), (None, None)])
@in_loop
async def test_a_loop_with_another_page_size_is_held_until_the_size_is_restored(old, new):
    log = await recorded(PAGED[0], old)

    async with replayed(log, PAGED[1], new) as world:
        held = world.held("a")
    async with replayed(world.log, PAGED[0], new, ids=()) as later:
        assert later.held("a") is None

    assert held.reason == "diagnostic:changed-loop"
    assert "test_deployed_inputs.py:" in held.text
    assert [one.input for one in later.records(Scheduled) if one.name == "send_page"] == [
        b'{"page":%d,"size":2}' % page for page in range(2)
    ]


@in_loop
async def test_an_accepted_build_may_change_a_loop():
    log = await recorded(PAGED[0], "v1")

    async with replayed(log, PAGED[1], "v2", accept_inputs_for=["v2"]) as world:
        assert world.held("a") is None


@in_loop
async def test_the_calls_of_a_helper_from_different_lines_are_no_loop():
    def greets(greeting):
        async def say(ctx, text):
            await ctx.step(notify, text)

        async def converse(ctx):
            await say(ctx, greeting)
            await ctx.wait_for("go")
            await say(ctx, "goodbye")

        return [converse]

    log = await recorded(greets("hello"), "v1")

    async with replayed(log, greets("welcome"), "v2") as world:
        assert world.held("a") is None


@pytest.mark.parametrize(("old", "is_deploy"), [("v1", True), ("v2", False), (None, False)])
@in_loop
async def test_any_other_move_holds_and_names_a_deploy(old, is_deploy):
    async with replayed(await recorded(MOVED[0], old), MOVED[1], "v2") as world:
        held = world.held("a")

    assert held.reason == "moved-input"
    assert ("build 'v1' has recorded the call, and this is build 'v2'" in held.text) == is_deploy
    assert ("add 'v2' to the setting `accept_inputs_for`" in held.text) == is_deploy


@in_loop
async def test_a_deploy_gets_one_warning_for_each_step_and_build(caplog):
    old = steps(notify, "a", "b") + steps(bill, 1)
    new = steps(notify, "c", "d") + steps(bill, 2)
    log = await recorded(old, "v1", "abc")

    async with replayed(log, new, "v2", "abc"):
        assert lines(caplog) == [("WARNING", "changed-by-deploy")] * 2
        warnings = (text for text in caplog.messages if "[changed-by-deploy]" in text)
        assert ["'notify'" in text for text in warnings] == [True, False]


@in_loop
async def test_a_deploy_does_not_hide_the_changes_of_its_own_calls(caplog):
    texts = ["old", "x"]

    @workflow
    async def two_builds(ctx: Context) -> None:
        for text in texts:
            await ctx.step(f"notify {len(text) > 1}", notify, text)
            await ctx.wait_for("go")

    async with opened(two_builds, build="v1") as first:
        await first.engine.start(two_builds, "a")
        await first.settle()
    texts[0] = "new"
    async with opened(two_builds, log=first.log, build="v2") as second:
        await second.engine.get(two_builds, "a").signal("go")
        await second.settle()
        assert second.held("a") is None
    texts[1] = "y"
    async with opened(two_builds, log=second.log, build="v2") as third:
        await third.settle()
        assert lines(caplog)[-1] == ("WARNING", "changed-input")
        assert "at position 3" in caplog.messages[-1]


@in_loop
async def test_a_reordering_does_not_hide_another_change(caplog):
    log = await recorded(REORDERED[0] + steps(bill, 1), "v1")

    async with replayed(log, REORDERED[1] + steps(bill, 2), "v2"):
        assert lines(caplog) == [("WARNING", "changed-by-deploy"), ("INFO", "reordered-calls")]


@in_loop
async def test_an_accepted_build_may_move_the_inputs_of_earlier_ones(caplog):
    accept = {"accept_inputs_for": ["v2"], "strict": True}
    log = await recorded(MOVED[0], "v1", "ab")

    async with replayed(log, MOVED[1], "v2", "ab", **accept) as world:
        assert (world.held("a"), world.held("b"), lines(caplog)) == (None, None, [])
    async with replayed(world.log, MOVED[1], "v3", **accept) as later:
        assert await later.engine.get(SHOP, "a").result() == "done"
    async with replayed(log, MOVED[1], "v3", **accept) as other:
        assert other.held("a").reason == "moved-input"


@in_loop
async def test_an_accepted_build_must_still_repeat_its_own_calls():
    log = await recorded(MOVED[0], "v2")

    async with replayed(log, MOVED[1], "v2", accept_inputs_for=["v2"]) as world:
        assert world.held("a").reason == "moved-input"


@pytest.mark.since_level(9, "an older run is not held")
@pytest.mark.parametrize("change", [VARYING], ids=["varying"])
@in_loop
async def test_an_operator_accepts_the_inputs_of_a_held_run(change):
    async with replayed(await recorded(change[0], "v1"), change[1], "v1") as world:
        run = world.engine.get(SHOP, "a")
        await run.retry()
        await world.settle()
        assert world.held("a") is not None

        await run.retry(accept_inputs=True)
        await world.settle()
        assert world.held("a") is None


@pytest.mark.parametrize("change", [MOVED, REORDERED, PAGED])
@in_loop
async def test_without_check_inputs_no_input_holds_a_run(change):
    log = await recorded(change[0], "v1")

    async with replayed(log, change[1], "v1", check_inputs=False) as world:
        assert world.held("a") is None


@pytest.mark.parametrize("new_id", [None, "b"])
@in_loop
async def test_a_reset_to_another_version_is_no_nondeterminism(new_id):
    log = await recorded(CHANGED[0], "v1")
    async with opened(SHOP, SHOP_2, log=log, build="v1") as world:
        await world.settle()
        calls[:] = CHANGED[1]
        run = await world.engine.get(SHOP, "a").reset(to=2, version="2", new_id=new_id)
        await world.settle()
        assert world.held(run.id) is None

        await run.reset(to=2)
        await world.settle()
        assert world.held(run.id) is None


@in_loop
async def test_a_child_may_get_a_parameter_with_a_default(caplog):
    @workflow(name="ship")
    async def ship(ctx: Context, order: Order) -> None: ...

    @workflow(name="ship")
    async def new_ship(ctx: Context, order: NewOrder, carrier: str = "post") -> None: ...

    calls[:] = [lambda ctx: ctx.child(ship, "s", Order(1))]
    async with opened(SHOP, ship, build="v1") as first:
        await first.engine.start(SHOP, "a")
        await first.settle()
    calls[:] = [lambda ctx: ctx.child(new_ship, "s", NewOrder(1))]
    async with opened(SHOP, new_ship, log=first.log, build="v2") as second:
        await second.settle()

    assert lines(caplog) == []
    assert "fields with defaults were added to or removed from the input of child" in caplog.text


@in_loop
async def test_the_order_of_keys_is_no_change(caplog):
    async def tag(tags: dict[str, int]) -> None: ...

    log = await recorded(steps(tag, {"a": 1, "b": 2}), "v1")
    async with replayed(log, steps(tag, {"b": 2, "a": 1}), "v1") as world:
        assert (world.held("a"), lines(caplog)) == (None, [])
