"""Queues of runs: their bounds, their order, and how they combine with the other features."""

from __future__ import annotations

import asyncio
from enum import Enum, StrEnum
from itertools import pairwise
from uuid import UUID

import pytest

import fusee
from fusee import (
    ChildLimitExceeded,
    Context,
    Engine,
    Every,
    Overloaded,
    QueryFailed,
    Queue,
    Signal,
    UnknownQueue,
    WorkflowCancelled,
    WorkflowFailed,
    WorkflowTerminated,
    WorkflowTimedOut,
)
from fusee.record.group import QUEUED_HEAD, encode_records
from fusee.record.kinds import Queued, QueueOptions, QueueStage
from fusee.testing import Faults, Simulator
from tests.support.aio import in_loop, spin
from tests.support.memory_worlds import MORNING_US, ManualClock, opened, records_in

ONE = Queue("one", concurrency=1)
TWO = Queue("two", concurrency=2)
KEYED = Queue("keyed", concurrency=3, concurrency_per_key=1)
PER_KEY = Queue("per-key", concurrency_per_key=1)
SLOW = Queue("slow", rate=6, per="1m", burst=2)
SHORT = Queue("short", concurrency=2, max_waiting=1)
go = Signal[str]("go")


@fusee.workflow
async def job(ctx: Context, rounds: int = 0) -> str:
    """Wait for a signal that says how to end."""
    said = await ctx.wait_for(go)
    if said == "fail":
        raise ValueError(said)
    if said == "continue":
        return ctx.continue_as_new(rounds + 1)
    return said


@fusee.workflow(queue=ONE)
async def stamp(ctx: Context) -> float:
    return ctx.now().timestamp()


@fusee.workflow(queue=ONE)
async def nap(ctx: Context) -> float:
    await ctx.sleep(10)
    return ctx.now().timestamp()


@fusee.workflow
async def parent(ctx: Context, queue: str, key: str, depth: int) -> str:
    """Start a child in a queue, below `depth` runs that have none."""
    if depth:
        return await ctx.child(parent, f"{ctx.info.id}.", queue, key, depth - 1)
    chosen = {"one": ONE, "two": TWO, "per-key": PER_KEY.key(key)}.get(queue, queue)
    try:
        await ctx.options(queue=chosen).child(stamp, "child")
    except (ChildLimitExceeded, UnknownQueue) as error:
        return str(error)
    return "done"


@fusee.workflow
async def fan_out(ctx: Context, count: int) -> None:
    await asyncio.gather(*(ctx.child(stamp, f"c{count - n}") for n in range(count)))


def admitted(world):
    """Return the IDs in the order of their admissions."""
    return " ".join(
        key.partition("/")[0]
        for key, record in records_in(world.log)
        if type(record) is Queued and record.stage == QueueStage.ADMITTED
    )


async def start_all(world, queue, names, **options):
    """Start a run for each word. "a1" has the key "a"."""
    runs = {}
    for name in names.split():
        keyed = queue.key(name[0]) if len(name) > 1 else queue
        runs[name] = await world.engine.options(queue=keyed, **options).start(job, name)
        await world.settle()
    return runs


async def end(world, run, how="end"):
    await run.signal(go, how)
    await world.settle()


async def use_of(engine, queue):
    (info,) = (one for one in await engine.queues.list() if one.name == queue.name)
    return info.running, info.waiting


def test_the_bytes_that_announce_a_record_of_a_queue_are_those_of_its_encoding():
    assert encode_records(Queued(0, 1, QueueOptions())).startswith(QUEUED_HEAD)


# ---------------------------------------------------------------- bounds and order


@in_loop
async def test_runs_wait_for_a_slot_in_the_order_of_their_starts():
    async with opened(job) as world:
        runs = await start_all(world, TWO, "d c b a")
        assert admitted(world) == "d c"
        assert await use_of(world.engine, TWO) == (2, 2)
        assert (await runs["b"].describe()).state == "queued"
        assert (await runs["b"].describe()).status == "running"

        await end(world, runs["c"])

        assert admitted(world) == "d c b"
        assert await use_of(world.engine, TWO) == (2, 1)


@in_loop
async def test_higher_priorities_go_first_and_keys_take_turns():
    async with opened(job) as world:
        await world.engine.queues.pause(ONE)
        runs = await start_all(world, ONE, "z", priority=-1)
        runs |= await start_all(world, ONE, "a1 a2 a3 b1 b2 c1")
        runs |= await start_all(world, ONE, "a9", priority=5)
        for run in runs.values():
            await end(world, run)

        await world.engine.queues.resume(ONE)
        await runs["z"].result()

        assert admitted(world) == "a9 a1 b1 c1 a2 b2 a3 z"


@in_loop
async def test_a_key_at_its_bound_does_not_block_the_other_keys():
    async with opened(job) as world:
        runs = await start_all(world, KEYED, "a1 a2 b1 x y c1")
        assert admitted(world) == "a1 b1 x"

        await end(world, runs["b1"])
        await end(world, runs["a1"])

        assert admitted(world) == "a1 b1 x c1 a2"


@in_loop
async def test_a_rate_spaces_the_admissions_also_across_a_restart():
    async with opened(stamp) as world:
        runs = [await world.engine.options(queue=SLOW).start(stamp, name) for name in "abcd"]
        times = [await world.finish(run.result()) for run in runs[:3]]
    async with opened(stamp, log=world.log) as again:
        times.append(await again.finish(again.engine.get(stamp, "d").result()))

    assert [round(at - times[0]) for at in times] == [0, 0, 10, 20]


@pytest.mark.parametrize("restarts", [False, True])
@in_loop
async def test_lowering_a_rate_does_not_refill_its_bucket(restarts):
    async def time_of_next(world):
        return await world.finish(world.engine.options(queue=SLOW).run(stamp, "next"))

    async with opened(stamp) as world:
        times = [await world.engine.options(queue=SLOW).run(stamp, name) for name in "ab"]
        await world.engine.queues.set(SLOW, rate=1, per="1h")
        if not restarts:
            times.append(await time_of_next(world))
    if restarts:
        async with opened(stamp, log=world.log) as again:
            times.append(await time_of_next(again))

    assert [round((at - times[0]) / 60) for at in times] == [0, 0, 60]


@pytest.mark.parametrize(
    ("key", "text"),
    [
        (Enum("Region", {"EU": "eu"}, type=str).EU, "eu"),
        (StrEnum("Tier", {"GOLD": "gold"}).GOLD, "gold"),
        (-7, "-7"),
        (UUID(int=7), str(UUID(int=7))),
    ],
)
def test_a_key_is_the_text_of_its_value(key, text):
    assert KEYED.key(key).options == KEYED.key(text).options
    assert fusee.Limit("accounts", 1).key(key).use.key == text


@in_loop
async def test_every_prefix_of_the_log_keeps_the_bound_and_admits_each_run_once():
    async with opened(job) as world:
        runs = await start_all(world, TWO, "a b c d")
        await end(world, runs["a"], "continue")
        await runs["c"].pause()
        await end(world, runs["b"])
        await runs["c"].resume()
        await end(world, runs["a"])

    for length in range(len(world.log) + 1):
        async with opened(job, log=world.log[:length]) as again:
            await again.settle()
            names = {key[0] for key, _ in records_in(again.log)} & set("abcd")
            infos = [await again.engine.get(job, name).describe() for name in names]
            wanting = [one for one in infos if one.status == "running" and not one.paused]
            running = [one for one in wanting if one.state != "queued"]
            assert len(running) == min(2, len(wanting))
            assert await use_of(again.engine, TWO) == (len(running), len(wanting) - len(running))
            assert len(set(admitted(again).split())) == len(admitted(again).split())


@in_loop
async def test_max_waiting_refuses_only_the_starts_that_would_wait_beyond_it():
    async with opened(job) as world:
        view = world.engine.options(queue=SHORT)
        results = await asyncio.gather(
            *(view.start(job, n) for n in "abcde"), return_exceptions=True
        )

        assert [type(one) for one in results].count(Overloaded) == 2
        await world.settle()
        assert await use_of(world.engine, SHORT) == (2, 1)
        started = [one for one in results if not isinstance(one, Exception)]
        found = await view.options(on_conflict="use_existing").start(job, started[-1].id)
        assert not found.started_by_me
        await end(world, started[0])
        await view.start(job, "f")


@pytest.mark.parametrize("replaced", ["a", "c"], ids=["with a slot", "waiting"])
@in_loop
async def test_a_full_queue_accepts_a_start_that_replaces_one_of_its_runs(replaced):
    async with opened(job) as world:
        await start_all(world, SHORT, "a b c")
        await start_all(world, ONE, "d e")
        await start_all(world, TWO, "f", delay="1h")
        view = world.engine.options(queue=SHORT, on_conflict="terminate_existing")

        run = await view.start(job, replaced)

        await world.settle()
        assert (run.ordinal, await use_of(world.engine, SHORT)) == (2, (2, 1))
        for other in "defg":
            with pytest.raises(Overloaded):
                await view.start(job, other)


# ---------------------------------------------------------------- a run that waits


@in_loop
async def test_a_waiting_run_takes_signals_answers_no_query_and_sees_the_time_of_its_admission():
    async with opened(job, nap) as world:
        runs = await start_all(world, ONE, "a b")
        late = await world.engine.start(nap, "late")
        await end(world, runs["b"], "early")
        with pytest.raises(QueryFailed, match="has not begun"):
            await runs["b"].query("anything")

        world.advance(100)
        await end(world, runs["a"])

        assert await runs["b"].result() == "early"
        admitted_s = world.clock.now_us / 1e6
        assert await world.finish(late.result()) == admitted_s + 10


@pytest.mark.parametrize(
    ("verb", "error"), [("cancel", WorkflowCancelled), ("terminate", WorkflowTerminated)]
)
@in_loop
async def test_a_waiting_run_that_is_stopped_ends_without_its_code(verb, error):
    async with opened(job) as world:
        runs = await start_all(world, ONE, "a b c")

        await getattr(runs["b"], verb)("not needed")

        with pytest.raises(error, match="not needed"):
            await runs["b"].result()
        assert await runs["b"].journal() == []
        assert await use_of(world.engine, ONE) == (1, 1)
        await runs["a"].terminate()
        await world.settle()
        assert admitted(world) == "a c"


@in_loop
async def test_a_paused_run_keeps_its_slot_or_gives_up_its_place():
    async with opened(job) as world:
        runs = await start_all(world, ONE, "a b c")
        await runs["a"].pause()
        await runs["b"].pause()
        await world.settle()
        assert await use_of(world.engine, ONE) == (1, 1)

        for name in "ba":
            await runs[name].resume()
        await end(world, runs["a"])
        await end(world, runs["c"])

        assert admitted(world) == "a c b"


@in_loop
async def test_a_delayed_run_joins_its_queue_when_its_delay_ends():
    async with opened(job) as world:
        runs = await start_all(world, ONE, "a", delay="1m")
        runs |= await start_all(world, ONE, "b c")
        assert await use_of(world.engine, ONE) == (1, 1)
        world.advance(60)

        await end(world, runs["b"])
        await end(world, runs["c"])

        assert admitted(world) == "b c a"


@in_loop
async def test_a_parent_learns_that_its_child_got_no_slot():
    @fusee.workflow
    async def impatient(ctx: Context) -> None:
        await ctx.options(queue_timeout="1s").child(stamp, "child")

    async with opened(impatient, stamp) as world:
        await world.engine.queues.pause(ONE)
        with pytest.raises(WorkflowFailed, match="within its queue_timeout"):
            await world.finish(world.engine.run(impatient, "parent"))


@in_loop
async def test_the_timeout_counts_from_the_admission_and_the_queue_timeout_bounds_the_wait():
    async with opened(job) as world:
        runs = await start_all(world, ONE, "a")
        runs |= await start_all(world, ONE, "b", queue_timeout="1m")
        runs |= await start_all(world, ONE, "c", timeout="10s", queue_timeout="1h")
        with pytest.raises(WorkflowTimedOut, match="queue_timeout"):
            await world.finish(runs["b"].result())
        admitted_us = world.clock.now_us

        await end(world, runs["a"])

        with pytest.raises(WorkflowTimedOut):
            await world.finish(runs["c"].result())
        assert world.clock.now_us - admitted_us == 10_000_000
        assert await use_of(world.engine, ONE) == (0, 0)


# ---------------------------------------------------------------- slots


@in_loop
async def test_a_slot_lasts_across_continue_as_new_and_the_reset_of_an_open_run():
    async with opened(job) as world:
        runs = await start_all(world, ONE, "a b")

        await end(world, runs["a"], "continue")
        await world.engine.get(job, "a").reset(to=1, reapply="none")
        await world.settle()
        assert admitted(world) == "a"
        await end(world, runs["a"])

        assert await runs["a"].result() == "end"
        assert admitted(world) == "a b"


@pytest.mark.parametrize("verb", ["retry", "reset"])
@in_loop
async def test_a_closed_run_that_is_retried_or_reset_queues_again(verb):
    async with opened(job) as world:
        runs = await start_all(world, ONE, "a", timeout="1m") | await start_all(world, ONE, "b c")
        await end(world, runs["a"], "fail")
        with pytest.raises(WorkflowFailed):
            await runs["a"].result()

        await (runs["a"].retry() if verb == "retry" else runs["a"].reset(to=1, reapply="none"))
        world.advance(3600)
        await world.settle()
        assert await use_of(world.engine, ONE) == (1, 2)
        await end(world, runs["b"])
        await end(world, runs["c"])

        assert admitted(world) == "a b c a"
        assert (await world.engine.get(job, "a").describe()).status != "timed_out"


@fusee.workflow
async def two_naps(ctx: Context) -> tuple[float, float]:
    """Return when the second nap began and ended."""
    await ctx.sleep(1)
    began = asyncio.get_running_loop().time()
    await ctx.sleep(10)
    return began, asyncio.get_running_loop().time()


@pytest.mark.parametrize("new_id", [None, "fork"])
@in_loop
async def test_the_first_timer_of_a_reset_run_counts_from_its_admission(new_id):
    async with opened(job, two_naps) as world:
        run = await world.engine.options(queue=ONE).start(two_naps, "a")
        _, ended = await world.finish(run.result())
        blocker = (await start_all(world, ONE, "b"))["b"]
        run = await run.reset(to=2, new_id=new_id)
        world.advance(100)
        await world.settle()

        await end(world, blocker)

        times = await world.finish(run.result())
        assert times == pytest.approx((ended + 100, ended + 110), abs=0.01, rel=0)
        world.advance(100)
        run = await run.reset(to=3)  # The copy must keep the time that the code has seen.
        assert (await world.finish(run.result()))[0] == times[0]


@in_loop
async def test_the_first_timer_of_a_retried_run_counts_from_its_admission():
    is_fixed = False

    @fusee.workflow(queue=ONE)
    async def fragile(ctx: Context) -> float:
        ctx.set_status_text("begun")
        if not is_fixed:
            raise ValueError("planned")
        await ctx.sleep(10)
        return ctx.now().timestamp()

    async with opened(job, fragile) as world:
        run = await world.engine.start(fragile, "a")
        with pytest.raises(WorkflowFailed):
            await run.result()
        blocker, is_fixed = (await start_all(world, ONE, "b"))["b"], True
        await run.retry()
        world.advance(100)
        await world.settle()

        await end(world, blocker)

        assert round(await world.finish(run.result()) - MORNING_US / 1e6) == 110


@in_loop
async def test_a_start_that_replaces_a_run_frees_its_slot_and_waits_itself():
    async with opened(job) as world:
        await start_all(world, ONE, "a b")

        await start_all(world, ONE, "a", on_conflict="terminate_existing")

        assert admitted(world) == "a b"
        assert await use_of(world.engine, ONE) == (1, 1)


# ---------------------------------------------------------------- children and schedules


@pytest.mark.parametrize("depth", [0, 2])
@pytest.mark.parametrize(
    ("own", "queue", "key", "expected"),
    [
        (ONE, "one", "", "under its concurrency,"),
        (ONE, "two", "", "done"),
        (TWO, "two", "", "done"),
        (PER_KEY.key("a"), "per-key", "a", "under its concurrency_per_key"),
        (PER_KEY.key("a"), "per-key", "b", "done"),
        (ONE, "missing", "", "there is no queue 'missing'"),
    ],
)
@in_loop
async def test_a_child_is_refused_if_its_ancestors_fill_a_bound_that_it_needs(
    own, queue, key, expected, depth
):
    async with opened(parent, stamp) as world:
        assert expected in await world.engine.options(queue=own).run(parent, "p", queue, key, depth)


@in_loop
async def test_children_wait_in_the_queue_of_their_workflow_and_not_in_that_of_their_parent():
    async with opened(fan_out, stamp) as world:
        await world.engine.options(queue=TWO).run(fan_out, "p", 4)

        assert sorted(admitted(world).split()) == ["c1", "c2", "c3", "c4", "p"]
        if world.core.remote is None:  # Messages to different workers have no order.
            assert admitted(world) == "p c4 c3 c2 c1"


@in_loop
async def test_the_runs_of_a_schedule_wait_in_its_queue():
    async with opened(job) as world:
        schedules = world.engine.schedules.options(overlap="allow_all", queue=TWO, priority=1)
        await schedules.put("s", Every("1h"), job)

        for _ in range(3):
            await schedules.trigger("s")
        await world.settle()

        assert await use_of(world.engine, TWO) == (2, 1)
        with pytest.raises(UnknownQueue):
            await schedules.options(queue="missing").put("t", Every("1h"), job)


# ---------------------------------------------------------------- changes and bad input


@in_loop
async def test_changes_apply_at_once_and_outlast_a_restart():
    async with opened(job) as world:
        await start_all(world, ONE, "a b c d")
        await world.engine.queues.set(ONE, concurrency=2)
        await world.settle()
        await world.engine.queues.pause("one")
        await world.engine.queues.set(ONE, concurrency=3, max_waiting=7)

    async with opened(job, log=world.log) as again:
        await again.settle()
        (info,) = (one for one in await again.engine.queues.list() if one.name == "one")
        assert (info.concurrency, info.max_waiting, info.is_paused, info.is_changed) == (
            3,
            7,
            True,
            True,
        )
        assert admitted(again) == "a b"
        await again.engine.queues.resume(ONE)
        await again.settle()
        await again.engine.queues.reset(ONE)
        await end(again, again.engine.get(job, "a"))
        assert admitted(again) == "a b c"


@in_loop
async def test_a_backlog_drains_after_a_deploy_has_removed_its_queue(tmp_path):
    old = Queue("old", concurrency=1)
    async with Engine.open(tmp_path, workflows=[job], queues=[old]) as engine:
        for name in "ab":
            await engine.options(queue=old).start(job, name)

    async with Engine.open(tmp_path, workflows=[job]) as engine:
        for name in "ab":
            await engine.get(job, name).signal(go, name)
        assert await engine.get(job, "b").result() == "b"
        await engine.queues.reset("old")
        assert "old" not in [info.name for info in await engine.queues.list()]


@in_loop
async def test_a_removed_queue_that_a_run_needs_again_is_logged(tmp_path, caplog):
    old = Queue("old", concurrency=5)
    async with Engine.open(tmp_path, workflows=[job], queues=[old]) as engine:
        run = await engine.options(queue=old).start(job, "a")
        await run.signal(go, "a")
        await run.result()

    async with Engine.open(tmp_path, workflows=[job]) as engine:
        await engine.queues.reset("old")
        await (await engine.get(job, "a").reset(to=1, repeat_effects=True)).result()

        assert {one.name: one.concurrency for one in await engine.queues.list()}["old"] == 1
        assert "run a/2 needs the removed queue 'old'" in caplog.text


@in_loop
async def test_a_start_with_an_unknown_queue_or_without_one_is_refused():
    async with opened(job) as world:
        with pytest.raises(UnknownQueue, match=r"no queue 'nope' \(known: keyed, one"):
            await world.engine.options(queue=Queue("nope")).start(job, "a")
        with pytest.raises(UnknownQueue, match="need a queue"):
            await world.engine.options(priority=1).start(job, "a")
        with pytest.raises(UnknownQueue):
            await world.engine.queues.pause("nope")
        with pytest.raises(UnknownQueue, match="has no rate"):
            await world.engine.queues.set(ONE, burst=3)

        assert not [key for key, _ in records_in(world.log) if key.strip()[0] == "a"]


@pytest.mark.parametrize(
    ("call", "error"),
    [
        (lambda _: Queue(""), ValueError),
        (lambda _: Queue("q", concurrency=0), ValueError),
        (lambda _: Queue("q", rate=1.5), ValueError),
        (lambda _: Queue("q", per="1m"), ValueError),
        (lambda _: ONE.key(None), TypeError),
        (lambda _: ONE.key("a").key("b"), ValueError),
        (lambda _: fusee.workflow(queue="one")(job.fn), TypeError),
        (lambda _: fusee.workflow(queue=ONE.key(1))(job.fn), ValueError),
        (lambda _: Engine.open(":memory:", workflows=[job], queues=[Queue("one")]), ValueError),
        (lambda engine: engine.options(queue=1), TypeError),
        (lambda engine: engine.options(priority=1001), ValueError),
        (lambda engine: engine.options(priority="5"), ValueError),
        (lambda engine: engine.options(queue_timeout=0), ValueError),
    ],
)
def test_bad_definitions_and_options_are_refused_at_once(call, error):
    with pytest.raises(error):
        call(Engine.open(":memory:", workflows=[job]))


def test_synchronous_code_starts_queued_runs_and_changes_queues():
    with Engine.open(":memory:", workflows=[stamp]) as opened_engine:
        engine = opened_engine.sync
        engine.queues.pause(ONE)
        run = engine.options(priority=3).start(stamp, "a")
        engine.queues.set(ONE, concurrency=4)
        assert [(i.concurrency, i.waiting) for i in engine.queues.list() if i.is_paused] == [(4, 1)]

        engine.queues.reset(ONE)
        engine.queues.resume(ONE)

        assert run.result() > 0


def test_a_simulation_with_crashes_keeps_the_bound():
    async def scenario(sim):
        runs = [await sim.engine.options(priority=n).start(nap, f"nap-{n}") for n in range(3)]
        ends = sorted([await run.result() for run in runs])
        assert all(later - earlier >= 10 for earlier, later in pairwise(ends))

    for seed in range(3):
        Simulator([nap], seed=seed, faults=Faults(crash=0.1)).run(scenario)


class TickingClock(ManualClock):
    def wall_us(self):
        self.now_us += 1
        return self.now_us


@in_loop
async def test_a_delay_that_ends_while_its_run_is_being_loaded_still_leads_to_the_queue():
    async with opened(stamp, clock=TickingClock()) as world:
        for delay_us in range(1, 40):
            await world.engine.options(delay=delay_us / 1e6).start(stamp, f"after-{delay_us}")
            await spin(10)
            world.advance(1)
            await world.settle()

        assert len(admitted(world).split()) == 39
