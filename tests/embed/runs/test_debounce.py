"""Debounced starts: which input a run gets, when it begins, and that no last input is lost."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

import fusee
from fusee import (
    AlreadyRunning,
    Context,
    Engine,
    Every,
    PayloadTooLarge,
    Queue,
    Signal,
    WorkflowCancelled,
    WorkflowFailed,
)
from fusee.record.kinds import Closed, Debounced, NextStart, Started
from tests.support.aio import in_loop
from tests.support.memory_worlds import MORNING_US, opened

SINGLE = Queue("single", concurrency=1)
KEYED = Queue("documents", concurrency_per_key=1)
AUTHOR = fusee.SearchKey[str]("author")
go = Signal[str]("go")


@fusee.workflow
async def index(ctx: Context, text: str) -> tuple[str, int]:
    return text, round(ctx.now().timestamp() - MORNING_US / 1e6)


@fusee.workflow
async def slow(ctx: Context, text: str) -> str:
    said = await ctx.wait_for(go)
    if said == "fail":
        raise ValueError(said)
    if said == "continue":
        return ctx.continue_as_new(text)
    return text


async def pass_time(world, seconds):
    world.advance(seconds)
    await world.settle()


async def begun_with_next(world, **options):
    """Return a run that has begun, and the handle of the run that two later starts ask for."""
    view = world.engine.options(debounce="5s", **options)
    first = await view.start(slow, "d", "first")
    await pass_time(world, 5)
    await view.start(slow, "d", "dropped")
    return first, await view.start(slow, "d", "last")


@in_loop
async def test_starts_in_quick_succession_become_one_run_with_the_newest_input():
    async with opened(index) as world:
        view, runs = world.engine.options(debounce="5s", timeout="1s"), []
        for text in "abc":
            runs.append(await view.start(index, "d", text))
            await pass_time(world, 3)

        assert [await world.finish(run.result()) for run in runs] == [("c", 11)] * 3
        assert [run.started_by_me for run in runs] == [True, False, False]
        assert await world.finish(view.run(index, "d", "again")) == ("again", 16)


@in_loop
async def test_debounce_max_bounds_how_long_starts_put_a_run_off():
    async with opened(index) as world:
        view, runs = world.engine.options(debounce="5s", debounce_max="10s"), []
        for text in "abcde":
            runs.append(await view.start(index, "d", text))
            await pass_time(world, 3)

        assert await runs[0].result() == ("d", 12)
        assert await world.finish(runs[-1].result()) == ("e", 17)


@pytest.mark.parametrize("how", ["end", "fail", "continue", "reset", "cancel", "terminate"])
@in_loop
async def test_one_run_with_the_newest_input_follows_a_run_that_has_begun(how):
    async with opened(slow) as world:
        first, following = await begun_with_next(world)

        if how == "reset":
            await first.reset(to=1)
        elif how in ("cancel", "terminate"):
            await getattr(first, how)()
        else:
            await first.signal(go, how)
        await world.settle()
        if how in ("continue", "reset"):
            await first.signal(go, "end")
            assert await first.result() == "first"
        await following.signal(go, "end")

        assert await world.finish(following.result()) == "last"
        assert len(world.records(Started)) - len(world.records(Closed)) == 0


@in_loop
async def test_no_prefix_of_the_log_loses_the_last_input_that_it_has():
    async with opened(slow) as world:
        first, _ = await begun_with_next(world, queue=SINGLE)
        await first.signal(go, "end")
        await first.result()

    for length in range(1, len(world.log) + 1):
        async with opened(slow, log=world.log[:length]) as again:
            given = [r.input for r in again.records() if type(r) in (Started, Debounced, NextStart)]
            if not any(given):
                continue
            run = again.engine.get(slow, "d")
            while (info := await run.describe()).status == "running":
                await pass_time(again, 5)
                if (await run.describe()).status == "running":
                    await run.signal(go, "end")
                await again.settle()

            assert (await run.result()).encode() in [one for one in given if one][-1], info


@in_loop
async def test_a_repeated_request_does_not_undo_a_newer_start():
    async with opened(slow) as world:
        view = world.engine.options(debounce="5s")
        for text in ["a", "b", "c", "b", "a"]:
            first = await view.options(request_id=text).start(slow, "d", text)
        await pass_time(world, 5)
        for text in ["x", "y", "x", "b"]:
            await view.options(request_id=text).start(slow, "d", text)
        await first.signal(go, "end")
        assert await first.result() == "c"

        following = await view.options(request_id="x").start(slow, "d", "x")
        await following.signal(go, "end")

        assert await world.finish(following.result()) == "y"


@in_loop
async def test_a_run_in_its_queue_gets_the_newest_input_and_keeps_its_place():
    async with opened(slow, index) as world:
        blocker = await world.engine.options(queue=SINGLE).start(slow, "blocker", "")
        view = world.engine.options(debounce="5s", queue=SINGLE)
        run = await view.start(index, "d", "old")
        await pass_time(world, 5)
        await world.engine.options(queue=SINGLE).start(slow, "behind", "")

        await view.start(index, "d", "new")
        await blocker.signal(go, "end")

        assert await run.result() == ("new", 5)


@pytest.mark.parametrize(("waited_s", "status"), [(599, "completed"), (600, "timed_out")])
@in_loop
async def test_the_queue_timeout_counts_from_the_last_start(waited_s, status):
    async with opened(slow, index) as world:
        blocker = await world.engine.options(queue=SINGLE).start(slow, "blocker", "")
        view = world.engine.options(debounce="5s", queue=SINGLE, queue_timeout="10m")
        run = await view.start(index, "d", "old")
        await pass_time(world, 5)
        await pass_time(world, 599)

        await view.start(index, "d", "new")
        await pass_time(world, waited_s)
        await blocker.signal(go, "end")
        await world.settle()

        assert (await run.describe()).status == status


@pytest.mark.parametrize("queue_timeout", [None, "1h"])
@in_loop
async def test_the_shorter_queue_timeout_of_an_earlier_start_does_not_end_the_last_input(
    queue_timeout,
):
    async with opened(slow, index) as world:
        view = world.engine.options(queue=SINGLE)
        blocker = await view.start(slow, "blocker", "")
        await view.options(queue_timeout="1m").start(index, "d", "old")

        run = await view.options(debounce="5s", queue_timeout=queue_timeout).start(
            index, "d", "new"
        )
        await pass_time(world, 600)
        await blocker.signal(go, "end")

        assert (await world.finish(run.result()))[0] == "new"


@in_loop
async def test_the_shorter_timeout_of_an_earlier_start_does_not_end_the_last_input():
    async with opened(slow) as world:
        view = world.engine.options(debounce="5s")
        await view.options(timeout="1m").start(slow, "d", "old")

        run = await view.options(timeout="1h").start(slow, "d", "new")
        await pass_time(world, 600)
        await run.signal(go, "end")

        assert await world.finish(run.result()) == "new"


@pytest.mark.parametrize("memo", [None, {"by": "ben"}])
@pytest.mark.parametrize("queue", [None, SINGLE])
@in_loop
async def test_a_start_without_a_timeout_keeps_that_of_the_run(queue, memo):
    async with opened(slow) as world:
        await world.engine.options(debounce="1h", timeout="1m").start(slow, "d", "old")
        view = world.engine.options(debounce="5s", queue=queue, memo=memo)

        run, statuses = await view.start(slow, "d", "new"), []
        for seconds in (5, 59, 2):
            await pass_time(world, seconds)
            statuses.append((await run.describe()).status)

        assert statuses == ["running", "running", "timed_out"]


@pytest.mark.parametrize("queue", [None, SINGLE])
@in_loop
async def test_a_run_takes_the_memo_and_the_timeout_of_its_last_input(queue):
    async with opened(slow) as world:
        view = world.engine.options(debounce="5s", queue=queue)
        await view.options(memo={"by": "anna"}).start(slow, "d", "old")
        await view.options(memo={"by": "ben"}, timeout="1m").start(slow, "d", "new")
    async with opened(slow, log=world.log) as again:
        run, statuses = again.engine.get(slow, "d"), []
        for seconds in (5, 59, 2):
            await pass_time(again, seconds)
            statuses.append((await run.describe()).status)
        await run.reset(to=1)

        assert statuses == ["running", "running", "timed_out"]
        assert (await run.describe()).memo == {"by": "ben"}


@pytest.mark.parametrize("waited_s", [0, 5])
@pytest.mark.parametrize(
    ("options", "status"), [({"priority": 1}, "completed"), ({"queue_timeout": 9}, "timed_out")]
)
@in_loop
async def test_a_run_takes_the_queue_options_of_its_last_input(waited_s, options, status):
    async with opened(slow, index) as world:
        view = world.engine.options(queue=SINGLE)
        blocker, _ = [await view.start(slow, name, "") for name in ("blocker", "ahead")]
        await view.options(debounce="5s").start(index, "d", "old")
        await pass_time(world, waited_s)

        run = await view.options(debounce="5s", **options).start(index, "d", "new")
        await pass_time(world, 5)
        await pass_time(world, 10)
        await blocker.signal(go, "end")
        await world.settle()

        assert (await run.describe()).status == status
        assert not any(queue.waiting for queue in await world.engine.queues.list())


@in_loop
async def test_the_handle_of_a_next_run_outlives_the_earlier_run():
    async with opened(slow) as world:
        first, following = await begun_with_next(world)
        await first.terminate()

        await world.engine.delete("d", 1)
        await following.signal(go, "end")

        assert await world.finish(following.result()) == "last"


@pytest.mark.parametrize("waited_s", [0, 5])
@pytest.mark.parametrize("text", ["old", "new"])
@in_loop
async def test_use_existing_compares_its_input_with_the_last_one(text, waited_s, caplog):
    async with opened(slow) as world:
        for given in ("old", "new"):
            await world.engine.options(debounce="5s").start(slow, "d", given)
        await pass_time(world, waited_s)

        await world.engine.options(on_conflict="use_existing").start(slow, "d", text)

    assert ("has another input" in caplog.text) == (text == "old")


@pytest.mark.parametrize("earlier", [None, SINGLE.key("ben"), KEYED.key("anna")])
@in_loop
async def test_the_last_input_waits_for_a_slot_of_its_own_queue_and_key(earlier):
    async with opened(slow, index) as world:
        view = world.engine.options(queue=KEYED.key("ben"))
        blocker = await view.start(slow, "blocker", "")
        await world.engine.options(debounce="5s", queue=earlier).start(index, "d", "old")

        run = await view.options(debounce="5s").start(index, "d", "new")
        await pass_time(world, 5)
        await pass_time(world, 55)
        await blocker.signal(go, "end")

        assert await world.finish(run.result()) == ("new", 60)


@pytest.mark.parametrize("level", [5, 6])
@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        ({"delay": "1h", "timeout": "10m"}, {}),
        ({"delay": "1h", "timeout": "10m"}, {"timeout": "20m"}),
        ({"delay": "1h"}, {"queue": SINGLE}),
        ({"debounce": "1h", "queue": SINGLE, "queue_timeout": "1m"}, {}),
        ({"debounce": "1h", "queue": SINGLE}, {"queue": KEYED}),
        ({"debounce": "1h", "queue": KEYED.key("a")}, {"queue": KEYED.key("b")}),
    ],
)
@in_loop
async def test_a_start_with_other_options_replaces_the_input_and_the_delay(earlier, later, level):
    async with opened(index) as world:
        world.node.format_level = level
        first = await world.engine.options(**earlier).start(index, "d", "old")
        await world.settle()

        last = await world.engine.options(debounce="5s", **later).start(index, "d", "new")

        assert await world.finish(last.result()) == await first.result() == ("new", 5)


@pytest.mark.parametrize("earlier", [{"delay": "1h"}, {"queue": KEYED}])
@in_loop
async def test_a_run_that_has_moved_to_a_queue_waits_there_after_a_restart(earlier):
    async with opened(slow, index) as world:
        for queue in (SINGLE, KEYED):
            await world.engine.options(queue=queue).start(slow, queue.name, "")
        view = world.engine.options(timeout="10s")
        await view.options(**earlier).start(index, "d", "old")
        await pass_time(world, 100)
        await view.options(debounce="5s", queue=SINGLE).start(index, "d", "new")
        await pass_time(world, 100)
    async with opened(slow, index, log=world.log) as again:
        await pass_time(again, 300)
        waiting = {queue.name: queue.waiting for queue in await again.engine.queues.list()}
        await again.engine.get(slow, "single").signal(go, "end")

        assert waiting == {"single": 1, "documents": 0}
        assert (await again.finish(again.engine.get(index, "d").result()))[0] == "new"


@in_loop
async def test_the_engine_warns_once_if_a_delayed_child_holds_up_a_start(caplog):
    @fusee.workflow
    async def nightly(ctx: Context) -> None:
        await ctx.options(delay="1h").child(index, "d", "old")

    async with opened(nightly, index) as world:
        await world.engine.start(nightly, "nightly")
        for text in ("newer", "newest"):
            await world.settle()
            await world.engine.options(debounce="5s").start(index, "d", text)

    assert caplog.text.count("at least 3,595 s late") == 1


@pytest.mark.parametrize("close_policy", ["terminate", "cancel"])
@in_loop
async def test_the_end_of_a_parent_does_not_take_the_last_input_with_its_child(close_policy):
    @fusee.workflow
    async def nightly(ctx: Context) -> None:
        ctx.options(close_policy=close_policy, delay="1h").child(index, "d", "old")
        await ctx.wait_for(go)

    async with opened(nightly, index) as world:
        parent = await world.engine.start(nightly, "nightly")
        await world.settle()
        run = await world.engine.options(debounce="5s").start(index, "d", "new")

        await parent.signal(go, "end")

        assert (await world.finish(run.result()))[0] == "new"
        assert (await run.describe()).parent is None


@in_loop
async def test_a_reset_keeps_the_input_that_the_run_has_worked_on():
    async with opened(index) as world:
        view = world.engine.options(debounce="5s")
        await view.start(index, "d", "old")
        run = await view.start(index, "d", "new")
        await world.finish(run.result())

        await run.reset(to=1)

        assert (await world.finish(run.result()))[0] == "new"


@in_loop
async def test_a_fork_that_waits_in_its_queue_keeps_the_input_of_its_copied_journal():
    async with opened(slow) as world:
        source = await world.engine.options(queue=SINGLE).start(slow, "source", "old")
        await world.settle()
        fork = await source.reset(to=2, new_id="d")

        following = await world.engine.options(debounce="5s").start(slow, "d", "new")
        for run in (source, fork):
            await run.signal(go, "end")

        assert await world.finish(fork.result()) == "old"
        await following.signal(go, "end")
        assert await world.finish(following.result()) == "new"


@in_loop
async def test_a_debounced_start_is_refused_with_another_workflow_a_signal_or_a_large_input():
    async with opened(slow, index) as world:
        view = world.engine.options(debounce="5s")
        await view.start(slow, "d", "")

        with pytest.raises(AlreadyRunning, match="runs 'slow'"):
            await view.start(index, "d", "")
        with pytest.raises(ValueError, match="cannot be debounced"):
            await view.signal_with_start(slow, "e", go, "end", "")
        with pytest.raises(PayloadTooLarge):
            await view.start(slow, "d", "x" * 2**20)


@pytest.mark.parametrize(
    "options",
    [
        {"debounce": 0},
        {"debounce_max": "1m"},
        {"debounce": "1m", "debounce_max": "1s"},
        {"debounce": "1s", "delay": "1s"},
        {"debounce": "1s", "reuse": "reject"},
        {"debounce": "1s", "on_conflict": "terminate_existing"},
    ],
)
def test_options_that_contradict_a_debounce_are_refused(options):
    with pytest.raises(ValueError, match="debounce"):
        Engine.open(":memory:", workflows=[index]).options(**options)


# ---------------------------------------------------------------- children and schedules


@fusee.workflow
async def edit(ctx: Context, text: str, options: dict[str, Any] | None = None) -> str:
    return await ctx.options(debounce="5s", **(options or {})).child(slow, "d", text)


@fusee.workflow
async def touch(ctx: Context, text: str) -> None:
    ctx.options(debounce="5s", debounce_max="7s", timeout="1s").child(index, "d", text)


async def start_edits(world, *texts):
    runs = []
    for text in texts:
        runs.append(await world.engine.start(edit, text, text))
        await world.settle()
    return runs


async def let_end(world, how="end"):
    """Let the open run of the debounced ID begin, and then end."""
    await pass_time(world, 5)
    await world.engine.get(slow, "d").signal(go, how)
    await world.settle()


@in_loop
async def test_debounced_children_share_one_run_that_outlives_their_callers():
    async with opened(touch, index) as world:
        for text in "abc":
            await world.engine.run(touch, text, text)
            await pass_time(world, 3 if text != "c" else 0)
        run = world.engine.get(index, "d")

        assert await world.finish(run.result()) == ("c", 7)
        assert (await run.describe()).parent is None


@pytest.mark.parametrize("how", ["end", "fail", "continue", "reset", "terminate"])
@in_loop
async def test_a_debounced_child_returns_the_result_of_its_input_or_of_a_newer_one(how):
    async with opened(edit, slow) as world:
        early = await start_edits(world, "a", "b")
        await pass_time(world, 5)
        late = await start_edits(world, "c", "e")

        if how == "reset":
            await world.engine.get(slow, "d").reset(to=1)
        elif how == "terminate":
            await world.engine.get(slow, "d").terminate()
        else:
            await let_end(world, how)
        if how in ("continue", "reset"):
            await let_end(world)
        await let_end(world)

        assert [await world.finish(run.result()) for run in late] == ["e", "e"]
        results = await asyncio.gather(*(run.result() for run in early), return_exceptions=True)
        if how in ("fail", "terminate"):
            assert [type(result) for result in results] == [WorkflowFailed] * 2
        else:
            assert results == ["b", "b"]


@pytest.mark.parametrize("new_id", [None, "fork"])
@pytest.mark.parametrize("ended", [0, 1, 2])
@in_loop
async def test_the_reset_of_a_caller_still_waits_for_the_next_run(ended, new_id):
    async with opened(edit, slow) as world:
        await world.engine.start(slow, "d", "old")
        (caller,) = await start_edits(world, "new")
        await caller.terminate()
        for _ in range(ended):
            await let_end(world)

        caller = await caller.reset(to=2, new_id=new_id)
        for _ in range(2 - ended):
            await let_end(world)

        assert await world.finish(caller.result()) == "new"


@pytest.mark.parametrize("ended", [0, 1])
@in_loop
async def test_a_cancelled_caller_stops_waiting_and_leaves_the_debounced_run_alone(ended):
    async with opened(edit, slow) as world:
        await world.engine.start(slow, "d", "old")
        (caller,) = await start_edits(world, "new")
        for _ in range(ended):
            await let_end(world)

        await caller.cancel()

        with pytest.raises(WorkflowCancelled):
            await world.finish(caller.result())
        for _ in range(2 - ended):
            await let_end(world)
        assert await world.engine.get(slow, "d").result() == "new"


@in_loop
async def test_a_debounced_child_can_be_signalled_after_the_earlier_run_has_ended():
    @fusee.workflow
    async def guide(ctx: Context) -> str:
        child = ctx.options(debounce="5s").child(slow, "d", "new")
        await child.signal(go, await ctx.wait_for(go))
        return await child

    async with opened(guide, slow) as world:
        await world.engine.start(slow, "d", "old")
        caller = await world.engine.start(guide, "caller")
        await world.settle()
        await let_end(world)

        await caller.signal(go, "end")

        assert await world.finish(caller.result()) == "new"


@in_loop
async def test_no_prefix_of_the_log_repeats_a_debounced_child_or_gives_it_an_older_result():
    async with opened(edit, slow) as world:
        await world.engine.start(slow, "d", "old")
        before = len(world.log)
        await start_edits(world, "new")
        for _ in range(2):
            await let_end(world)

    for length in range(before + 1, len(world.log) + 1):
        async with opened(edit, slow, log=world.log[:length]) as again:
            await again.settle()
            while (await again.engine.get(slow, "d").describe()).status == "running":
                await let_end(again)

            assert await again.finish(again.engine.get(edit, "new").result()) == "new"
            assert len(again.records(NextStart)) == 1


@pytest.mark.parametrize(
    "options", [{"close_policy": "terminate"}, {"delay": "1s"}, {"on_conflict": "use_existing"}]
)
@in_loop
async def test_options_that_contradict_the_debounce_of_a_child_are_refused(options):
    async with opened(edit, slow) as world:
        with pytest.raises(WorkflowFailed, match=r"ValueError: a debounced .* leave"):
            await world.engine.run(edit, "caller", "text", options)


@pytest.mark.parametrize("state", ["unused", "delayed", "begun"])
@in_loop
async def test_a_debounced_child_is_refused_in_the_queue_of_its_caller(state):
    async with opened(edit, slow) as world:
        if state != "unused":
            view = world.engine.options(debounce="5s", queue=SINGLE if state == "delayed" else None)
            await view.start(slow, "d", "old")
            await pass_time(world, 5 if state == "begun" else 0)

        caller = await world.engine.options(queue=SINGLE).start(edit, "e", "", {"queue": "single"})

        await world.settle()
        assert (await caller.describe()).status == "failed"
        with pytest.raises(WorkflowFailed, match="ChildLimitExceeded"):
            await caller.result()


@in_loop
async def test_a_schedule_refuses_a_debounce_and_its_runs_can_make_a_debounced_start():
    async with opened(touch, index) as world:
        schedules = world.engine.schedules
        with pytest.raises(ValueError, match="overlap='buffer_one'"):
            schedules.options(debounce="5s")
        await schedules.put("s", Every("365d"), touch, "scheduled")
        run = await world.engine.options(debounce="5s").start(index, "d", "by hand")

        await schedules.trigger("s")

        assert await world.finish(run.result()) == ("scheduled", 5)


@in_loop
async def test_a_run_takes_the_search_attributes_of_its_last_start_that_has_any():
    reviewer = fusee.SearchKey[str]("reviewer")

    @fusee.workflow
    async def publish(ctx: Context) -> str | None:
        await ctx.sleep("1s")
        return ctx.get_search(AUTHOR)

    async with opened(publish) as world:
        for search in ([AUTHOR.set("a"), reviewer.set("r")], [AUTHOR.set("b")], []):
            run = await world.engine.options(debounce="5s", search=search).start(publish, "d")

        assert (await run.describe()).search == {"author": "b"}
        assert await world.finish(run.result()) == "b"
        for new_id in ("fork", None):
            copy = await run.reset(to=2, new_id=new_id)
            assert await world.finish(copy.result()) == "b"


@in_loop
async def test_lists_find_a_run_by_the_search_attributes_of_its_last_start():
    async with fusee.Engine.open(":memory:", workflows=[index]) as engine:
        for author in "ab":
            await engine.options(debounce="1h", search=[AUTHOR.set(author)]).start(index, "d", "")

        assert [one.id async for one in engine.runs("author = 'b'")] == ["d"]
        assert [one async for one in engine.runs("author = 'a'")] == []
