"""Children in the queue of their ancestors: which are refused (QU-7), and deadlocks (QU-16)."""

from __future__ import annotations

import asyncio

import pytest

import fusee
from fusee import ChildLimitExceeded, Context, Queue, Signal
from fusee.engine.queues.deadlocks import DeadlockFinder
from fusee.journal.pieces import at_once
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

ONE = Queue("one", concurrency=1)
OTHER = Queue("other", concurrency=1)
TWO = Queue("two", concurrency=2)
KEYED = Queue("keyed", concurrency_per_key=1)
QUEUES = {"one": ONE, "other": OTHER, "two": TWO, "a": KEYED.key("a"), "b": KEYED.key("b")}
go = Signal[None]("go")
poke = Signal[None]("poke")


@fusee.workflow
async def leaf(ctx: Context) -> str:
    return "ran"


@fusee.workflow
async def idle(ctx: Context) -> None:
    await ctx.wait_for(go)


@fusee.workflow
async def caller(ctx: Context, queue: str, options: dict[str, str], how: str) -> str:
    """After a signal, call a child in a queue, and then do what `how` says."""
    await ctx.wait_for(go)
    child = ctx.options(queue=QUEUES[queue], **options).child(leaf, f"{ctx.info.id}-child")
    try:
        return await wait_for_child(ctx, child, how)
    except ChildLimitExceeded:
        return "refused"


async def wait_for_child(ctx, child, how):
    poked = asyncio.Event()
    if how.endswith("with a handler"):
        ctx.on_signal(poke)(lambda *_: poked.set())
    match how.removesuffix(" with a handler"):
        case "await":
            return await child
        case "start":
            await child.started()
        case "await later":
            await child.started()
            return await child
        case "await with a timer":
            await asyncio.wait([child], timeout=3_600)
        case "await beside another":
            ctx.options(close_policy="abandon").child(idle, f"{ctx.info.id}-idle")
            return await child
        case "await any":
            other = ctx.child(idle, f"{ctx.info.id}-idle")
            await asyncio.wait([child, other], return_when=asyncio.FIRST_COMPLETED)
        case "gather":
            await asyncio.gather(child)
        case "task group":
            async with asyncio.TaskGroup() as group:
                group.create_task(child)
        case "event":
            asyncio.create_task(child)  # noqa: RUF006 - the run keeps its tasks
            await poked.wait()
        case "condition":
            await ctx.condition(poked.is_set)
        case _:
            pass
    return "left"


@fusee.workflow
async def relay(ctx: Context, queue: str, policy: str, depth: int, awaits: bool = True) -> str:
    """Have a run call a child in a queue, below `depth` more runs."""
    view = ctx.options(close_policy=policy)
    if depth:
        child = view.child(relay, f"{ctx.info.id}.", queue, policy, depth - 1)
    else:
        child = view.child(caller, "caller", queue, {}, "await")
    return await child if awaits else "left"


@fusee.workflow(queue=TWO)
async def nest(ctx: Context, depth: int) -> int:
    try:
        return await ctx.child(nest, f"{ctx.info.id}.", depth + 1)
    except ChildLimitExceeded:
        return depth


@fusee.workflow(queue=TWO)
async def fan_out(ctx: Context) -> None:
    ctx.on_signal(poke)(lambda *_: None)
    await ctx.wait_for(go)
    await ctx.options(queue=TWO).map(numbered, range(120), max_parallel=120)


@fusee.workflow
async def numbered(ctx: Context, number: int) -> None: ...


WORKFLOWS = leaf, idle, caller, relay, nest, fan_out, numbered
ABANDON = {"close_policy": "abandon"}


async def start(world, workflow_id, own, queue, options=None, how="await"):
    view = world.engine.options(queue=QUEUES[own])
    run = await view.start(caller, workflow_id, queue, options or {}, how)
    await world.settle()
    return run


async def let_call(world, *workflow_ids):
    for workflow_id in workflow_ids:
        await world.engine.get(caller, workflow_id).signal(go)
        await world.settle()


# ---------------------------------------------------------------- refusals


@pytest.mark.parametrize("queue", ["one", "a"])
@pytest.mark.parametrize("options", [ABANDON, {"debounce": "5s"}], ids=["abandoned", "debounced"])
@pytest.mark.parametrize("how", ["leave", "start", "await with a timer"])
@in_loop
async def test_follow_up_work_in_the_same_queue_runs_after_its_caller(queue, options, how):
    async with opened(*WORKFLOWS) as world:
        run = await start(world, "c", queue, queue, options, how)

        await let_call(world, "c")

        assert await world.finish(run.result()) == "left"
        assert await world.finish(world.engine.get(leaf, "c-child").result()) == "ran"


@pytest.mark.parametrize(
    ("options", "how"),
    [
        (ABANDON, "await"),
        (ABANDON, "await with a handler"),
        (ABANDON, "await beside another"),
        ({"debounce": "5s"}, "await"),
        ({}, "start"),
        ({"close_policy": "cancel"}, "start"),
    ],
)
@in_loop
async def test_a_child_that_could_never_begin_is_refused(options, how):
    async with opened(*WORKFLOWS) as world:
        run = await start(world, "c", "a", "a", options, how)

        await let_call(world, "c")

        assert await run.result() == "refused"


@pytest.mark.parametrize(("how", "expected"), [("await", "refused"), ("start", "left")])
@in_loop
async def test_only_the_wait_for_an_existing_run_behind_the_caller_is_refused(how, expected):
    async with opened(*WORKFLOWS) as world:
        run = await start(world, "c", "a", "b", {"on_conflict": "use_existing"}, how)
        existing = await world.engine.options(queue=QUEUES["a"]).start(leaf, "c-child")

        await let_call(world, "c")

        assert (await run.result(), await existing.result()) == (expected, "ran")


@pytest.mark.parametrize("options", [{}, ABANDON, {"debounce": "5s"}])
@pytest.mark.parametrize("how", ["await", "await later"])
@in_loop
async def test_parents_from_below_level_6_are_still_refused_after_the_upgrade(options, how):
    async with opened(*WORKFLOWS) as world:
        world.node.format_level = 5
        runs = [await start(world, name, "two", "two", options, how) for name in "cd"]
        world.node.format_level = 6

        await let_call(world, "c", "d")

        assert [await world.finish(run.result()) for run in runs] == ["refused", "refused"]


@pytest.mark.parametrize("policy", ["terminate", "abandon"])
@in_loop
async def test_the_slot_of_an_ancestor_from_below_level_6_refuses_a_newer_caller(policy):
    async with opened(*WORKFLOWS) as world:
        world.node.format_level = 5
        run = await world.engine.options(queue=TWO, delay="1s").start(relay, "r", "two", policy, 1)
        world.node.format_level = 6
        world.advance(1)
        await world.settle()

        await let_call(world, "caller")

        assert await world.finish(run.result()) == "refused"


@pytest.mark.parametrize(("level", "advice"), [(5, "child another queue"), (6, "do not await it")])
@in_loop
async def test_a_refusal_gives_the_advice_that_works_at_its_level(level, advice):
    @fusee.workflow(queue=ONE)
    async def parent(ctx: Context) -> str:
        try:
            return await ctx.options(queue=ONE).child(leaf, "child")
        except ChildLimitExceeded as error:
            return str(error)

    async with opened(parent, leaf) as world:
        world.node.format_level = level

        assert (await world.finish(world.engine.run(parent, "p"))).endswith(advice)


@in_loop
async def test_runs_nest_in_their_queue_until_they_have_all_its_slots():
    async with opened(*WORKFLOWS) as world:
        assert await world.engine.run(nest, "n", 1) == 2


@pytest.mark.parametrize("awaits", [False, True])
@in_loop
async def test_the_slot_of_an_ancestor_that_has_ended_does_not_count(awaits):
    async with opened(*WORKFLOWS) as world:
        view = world.engine.options(queue=ONE)
        ancestor = await view.start(relay, "r", "one", "abandon", 1, awaits)
        await world.settle()
        if awaits:
            await ancestor.terminate()

        await let_call(world, "caller")

        assert await world.engine.get(caller, "caller").result() == "ran"


@pytest.mark.parametrize("new_id", [None, "fork"])
@in_loop
async def test_the_reset_of_a_closed_child_forgets_the_slots_of_its_ancestors(new_id):
    async with opened(*WORKFLOWS) as world:
        ancestor = await world.engine.options(queue=ONE).start(relay, "r", "one", "terminate", 0)
        await world.settle()
        await let_call(world, "caller")
        assert await ancestor.result() == "refused"

        refused = world.engine.get(caller, "caller")
        run = await refused.reset(to=2, new_id=new_id, repeat_effects=True)

        assert await run.result() == "ran"


# ---------------------------------------------------------------- deadlocks


async def park_all(world):
    """Park all idle runs, and return the queues of the engine or of its server."""
    for _ in range(2):
        await world.settle()
        world.advance(10)  # A long journal must be idle for longer.
        world.scheduler.parking.begin_pass()
        world.scheduler.parking.scan(1_000)
    await world.settle()
    return getattr(world, "server", world.engine).runtime.core.queues


async def deadlocks(world):
    queues = await park_all(world)
    at_once(queues.search_deadlocks())
    assert not at_once(queues.search_deadlocks()), "the second search confirms the first"
    return list(queues.deadlocks())


@pytest.fixture
def no_loans(monkeypatch):
    """Keep a deadlock visible that a loan would end at once, until `undo` is called (QU-17)."""
    plan = DeadlockFinder._plan_loans
    monkeypatch.setattr(DeadlockFinder, "_plan_loans", lambda finder, blocked: plan(finder, {}))
    return monkeypatch


async def check_a_loan_ends_it(world, workflow_id, no_loans):
    no_loans.undo()
    assert await deadlocks(world) == []
    assert await world.engine.get(caller, workflow_id).result() == "ran"


def cycle_of(first_queue, second_queue):
    return (
        f"'x/1' awaits 'x-child/1', which waits in queue '{second_queue}' for the slot of 'y/1',"
        f" which awaits 'y-child/1', which waits in queue '{first_queue}' for the slot of 'x/1'"
    )


async def cross(world, first, second, how="await"):
    """Have two runs each call a child that needs the slot of the other."""
    await start(world, "x", first, second, how=how)
    await start(world, "y", second, first)
    await let_call(world, "x", "y")


@pytest.mark.parametrize(("first", "second"), [("a", "b"), ("one", "other"), ("a", "one")])
@in_loop
async def test_a_cycle_is_reported_with_its_members(first, second):
    async with opened(*WORKFLOWS) as world:
        await cross(world, first, second)

        assert await deadlocks(world) == [cycle_of(QUEUES[first].name, QUEUES[second].name)]


@pytest.mark.parametrize("remedy", ["cancel", "terminate", "raise"])
@in_loop
async def test_each_remedy_ends_a_deadlock(remedy):
    async with opened(*WORKFLOWS) as world:
        await cross(world, "a", "b")
        assert await deadlocks(world)

        if remedy == "raise":
            await world.engine.queues.set(KEYED, concurrency_per_key=2)
        else:
            await getattr(world.engine.get(caller, "x"), remedy)()

        assert await world.engine.get(caller, "y").result() == "ran"
        assert await deadlocks(world) == []


@pytest.mark.parametrize(
    ("how", "count"),
    [
        ("await beside another", 1),
        ("await with a handler", 1),
        ("gather with a handler", 1),
        ("task group with a handler", 1),
        ("await with a timer", 0),
        ("await any", 0),
        ("event with a handler", 0),
        ("condition with a handler", 0),
    ],
)
@in_loop
async def test_a_run_is_a_member_only_if_nothing_else_can_wake_it(how, count):
    async with opened(*WORKFLOWS) as world:
        await cross(world, "a", "b", how)

        assert len(await deadlocks(world)) == count


@in_loop
async def test_a_cycle_may_lead_through_runs_that_are_in_no_queue(no_loans):
    async with opened(*WORKFLOWS) as world:
        await world.engine.options(queue=ONE).start(relay, "r", "one", "abandon", 1)
        await world.settle()
        await let_call(world, "caller")

        assert await deadlocks(world) == [
            "'caller/1' awaits 'caller-child/1', which waits in queue 'one' for the slot of 'r/1',"
            " which awaits 'r./1', which awaits 'caller/1'"
        ]
        await check_a_loan_ends_it(world, "caller", no_loans)


@in_loop
async def test_a_late_wait_for_follow_up_work_is_reported(no_loans):
    async with opened(*WORKFLOWS) as world:
        await start(world, "x", "one", "one", ABANDON, "await later")
        await let_call(world, "x")

        assert await deadlocks(world) == [
            "'x/1' awaits 'x-child/1', which waits in queue 'one' for the slot of 'x/1'"
        ]
        await check_a_loan_ends_it(world, "x", no_loans)


@in_loop
async def test_parents_are_reported_only_once_they_have_all_slots(no_loans):
    async with opened(*WORKFLOWS) as world:
        for workflow_id in "xy":
            await world.engine.start(fan_out, workflow_id)
        await let_call(world, "x")
        assert await deadlocks(world) == []

        await let_call(world, "y")

        assert len(await deadlocks(world)) == 1


@in_loop
async def test_a_search_does_not_visit_the_backlog():
    async with opened(*WORKFLOWS) as world:
        await cross(world, "one", "other")
        queues = await park_all(world)
        await deadlocks(world)
        pieces = len(list(queues.search_deadlocks()))
        view = world.engine.options(queue=ONE)
        await asyncio.gather(*(view.start(leaf, f"w{number}") for number in range(50)))

        assert await deadlocks(world) == [cycle_of("one", "other")]
        assert len(list(queues.search_deadlocks())) == pieces


@in_loop
async def test_one_search_alone_reports_nothing():
    async with opened(*WORKFLOWS) as world:
        await cross(world, "a", "b")
        queues = await park_all(world)

        assert at_once(queues.search_deadlocks())
        assert not queues.deadlocks()
