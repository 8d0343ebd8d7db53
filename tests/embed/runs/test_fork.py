"""`run.reset(to=, new_id=)`: a run of a new ID continues from a position. Its source stays."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import fields

from fusee import (
    CompletionNotFound,
    Context,
    Cron,
    Engine,
    ReservedId,
    ResetNotConfirmed,
    ResetRefused,
    RunNotFound,
    SearchKey,
    Update,
    WorkflowFailed,
    acting_as,
    workflow,
)
from fusee.api.requests import ForkRequest, ResetRequest
from fusee.record.kinds import ChildScheduled, ChildStarted, Reset
from fusee.record.schedules import SCHEDULE_ID_PREFIX
from tests.embed.runs.test_queues import ONE, admitted, end, job, start_all
from tests.embed.runs.test_reset import bulky_of, checkout_of, note
from tests.support.aio import in_loop, until
from tests.support.fakes.payments import Bank, review
from tests.support.memory_worlds import groups_of, opened, records_in

add = Update[int, int]("add")
stage = SearchKey[str]("Stage")


async def reached(run, count):
    """Wait until a run has called some operations."""
    await until(run.journal, lambda journal: len(journal) >= count, every_s=0.001)


@in_loop
async def test_an_open_source_goes_on_unchanged_and_later_steps_get_keys_of_the_new_id():
    bank = Bank()
    checkout = checkout_of(bank)
    async with Engine.open(":memory:", workflows=[checkout]) as engine:
        run = await engine.options(memo={"a": 1}, search=[stage.set("x")]).start(checkout, "o")
        await reached(run, 3)
        journal, bank.amount = await run.journal(), 12
        with pytest.raises(ResetNotConfirmed, match="step 'charge' at position 2 has finished"):
            await run.reset(to="charge", new_id="f")

        with acting_as("anna", "a trial"):
            fork = await run.reset(to="charge", new_id="f", repeat_effects=True)

        await fork.signal(review, False)
        assert await fork.result() == ["reserve 1", "charge 12", False, "1"]
        assert await run.journal() == journal
        await run.signal(review, True)
        assert await run.result() == ["reserve 1", "charge 10", True, "1"]
        assert bank.keys == ["o/1/1", "o/1/2", "f/1/2"]
        info = await fork.describe()
        assert (info.id, info.ordinal, info.continues, info.reset_position) == ("f", 1, None, 2)
        assert (info.forked_from, info.forked_from_ordinal, info.memo) == ("o", 1, {"a": 1})
        assert [(one.by, one.reason) for one in info.control_events] == [("anna", "a trial")]
        assert await engine.count("Stage = 'x'") == 2


@in_loop
async def test_any_run_of_an_id_is_a_source_and_a_fork_is_retried_and_forked_without_it():
    bank = Bank(down={"charge"})
    checkout = checkout_of(bank)
    async with Engine.open(":memory:", workflows=[checkout]) as engine:
        run = await engine.start(checkout, "o")
        with pytest.raises(WorkflowFailed):
            await run.result()
        second = await engine.options(reuse="allow").start(checkout, "o")
        await second.reset(to=1, new_id="x", repeat_effects=True)
        fork = await run.reset(to=2, new_id="f", repeat_effects=True)
        with pytest.raises(WorkflowFailed):
            await fork.result()
        await engine.delete("o", 1)
        await engine.bulk("id != 'f'").terminate()
        bank.down = set()

        second = await fork.reset(to=2, new_id="g", repeat_effects=True)
        retried = await fork.retry()

        for one in (second, retried):
            await one.signal(review, True)
            assert await one.result() == ["reserve 1", "charge 10", True, "1"]
        assert sorted(key for key in bank.keys if key[0] in "fg") == ["f/1/2", "f/1/2", "g/1/2"]
        assert (await retried.describe()).forked_from is None


@in_loop
async def test_an_unfinished_earlier_step_needs_a_confirmation_and_gets_a_new_key():
    bank, release = Bank(), asyncio.Event()

    async def slow() -> None:
        await bank.call("slow", 1)
        await release.wait()

    @workflow
    async def both(ctx: Context) -> None:
        await asyncio.gather(ctx.step(slow), ctx.sleep(0.001))

    async with Engine.open(":memory:", workflows=[both]) as engine:
        run = await engine.start(both, "o")
        await until(lambda: bank.keys)
        with pytest.raises(ResetNotConfirmed, match=r"is unfinished, may .* with a new key"):
            await run.reset(to=2, new_id="f")

        fork = await run.reset(to=2, new_id="f", repeat_effects=True)

        release.set()
        await asyncio.gather(run.result(), fork.result())
        assert set(bank.keys) == {"o/1/1", "f/1/1"}


@workflow
async def child(ctx: Context) -> str:
    return await ctx.wait_for(note)


@workflow
async def family(ctx: Context) -> list[str]:
    first = ctx.child(child, f"{ctx.info.id}-first")
    await first.signal(note, "early")
    results = [await first]
    second = ctx.child(child, f"{ctx.info.id}-second")
    await second.started()
    await ctx.sleep(0.001)  # Position 5.
    third = ctx.child(child, f"{ctx.info.id}-third")
    await third.signal(note, "own")
    return [*results, await third, await second, second.id, third.id]


@in_loop
async def test_a_fork_waits_for_the_sources_children_and_never_stops_them():
    async with Engine.open(":memory:", workflows=[family, child]) as engine:
        run = await engine.start(family, "o")
        await reached(run, 7)
        fork, cancelled, ended = [
            await run.reset(to=5, new_id=name, repeat_effects=True) for name in "fct"
        ]
        await reached(cancelled, 7)
        await cancelled.cancel()
        await ended.terminate()
        await asyncio.gather(cancelled.result(), return_exceptions=True)
        again = await fork.reset(to=5, repeat_effects=True, new_id="g")
        again = await again.reset(to=5, repeat_effects=True, new_id="h")

        await engine.get(child, "o-second").signal(note, "shared")

        for one in (run, fork, again):
            assert await one.result() == ["early", "own", "shared", "o-second", f"{one.id}-third"]
        assert await engine.count("id IN ('f-first', 'f-second')") == 0


@in_loop
async def test_a_reset_of_a_fork_replays_the_calls_that_name_the_first_id():
    @workflow
    async def sender(ctx: Context) -> str:
        await ctx.external(f"{ctx.info.id}-inbox").signal(note, "hello")
        await ctx.sleep(0.001)
        return ctx.info.id

    async with Engine.open(":memory:", workflows=[sender, child]) as engine:
        await engine.start(child, "o-inbox")
        run = await engine.start(sender, "o")
        await run.result()
        fork = await run.reset(to=2, new_id="f")
        assert await fork.result() == "f"

        assert await (await fork.reset(to=2)).result() == "f"


@pytest.mark.parametrize(
    ("reapply", "notes", "total"), [("all", ["a", "b"], 3), ("none", ["a", "new"], 1)]
)
@in_loop
async def test_messages_before_the_position_are_kept_and_later_ones_reapplied(
    reapply, notes, total
):
    @workflow
    async def collect(ctx: Context) -> tuple[list[str], int]:
        amounts: list[int] = []

        @ctx.on_update(add)
        async def on_add(amount: int) -> int:
            amounts.append(amount)
            return sum(amounts)

        first = await ctx.wait_for(note)
        await ctx.step("middle", asyncio.sleep, 0)
        second = await ctx.wait_for(note)
        await ctx.wait_for(review)
        return [first, second], sum(amounts)

    async with Engine.open(":memory:", workflows=[collect]) as engine:
        run = await engine.start(collect, "o")
        await run.update(add, 1, update_id="one")
        await run.signal(note, "a")
        await reached(run, 4)
        await run.signal(note, "b")
        await run.update(add, 2)

        fork = await run.reset(to="middle", new_id="f", reapply=reapply, repeat_effects=True)

        assert await fork.update(add, 1, update_id="one") == 1
        await fork.signal(note, "new")
        assert await fork.update(add, 0) == total
        await fork.signal(review, True)
        assert await fork.result() == (notes, total)


@in_loop
async def test_a_pending_completion_gets_a_token_of_its_own_and_the_sources_stays_valid():
    tokens: list[str] = []

    async def hand_out(completion) -> None:
        tokens.append(completion.token)

    @workflow
    async def approval(ctx: Context) -> list[int]:
        return [await ctx.await_completion(name, int, hand_out) for name in ("one", "two")]

    async with Engine.open(":memory:", workflows=[approval]) as engine:
        run = await engine.start(approval, "o")
        await until(lambda: tokens)
        await engine.complete(tokens[0], 1)
        await until(lambda: len(tokens) == 2)

        fork = await run.reset(to=3, new_id="f", repeat_effects=True)

        await until(lambda: len(set(tokens)) == 3)
        await engine.complete(tokens[-1], 20)
        await engine.complete(tokens[1], 2)
        assert (await run.result(), await fork.result()) == ([1, 2], [1, 20])
        with pytest.raises(CompletionNotFound):
            await engine.complete(tokens[-1][:-4] + tokens[1][-4:], 5)


@in_loop
async def test_inputs_that_are_stored_as_differences_are_rebuilt_without_the_source():
    async def size_of(text: str) -> int:
        return len(text)

    @workflow
    async def chat(ctx: Context) -> list[int]:
        text = "".join(map(str, range(3000)))
        sizes = [await ctx.step(size_of, text + "!" * n) - len(text) for n in range(3)]
        await ctx.wait_for(review)
        return [*sizes, await ctx.step(size_of, text + "!" * 3) - len(text)]

    async with Engine.open(":memory:", workflows=[chat]) as engine:
        run = await engine.start(chat, "o")
        await reached(run, 4)
        inputs = [entry.input for entry in await run.journal()]
        fork = await run.reset(to=4, new_id="f")
        await run.terminate()
        await engine.delete("o")

        await fork.signal(review, True)

        assert await fork.result() == [0, 1, 2, 3]
        assert [entry.input for entry in await fork.journal()][:4] == inputs


@in_loop
async def test_the_new_id_must_be_free_and_the_source_must_be_a_users_run():
    checkout = checkout_of(Bank())
    async with Engine.open(":memory:", workflows=[checkout]) as engine:
        run = await engine.start(checkout, "o")
        await engine.schedules.put("n", Cron("30 2 * * *"), checkout)
        await reached(run, 3)
        schedule, unknown = (engine.get("x", name) for name in (f"{SCHEDULE_ID_PREFIX}n", "u"))

        for source, options, error, text in (
            (run, {"new_id": "o"}, ResetRefused, "the ID 'o' is in use"),
            (run, {"new_id": ""}, ValueError, "new ID"),
            (run, {"new_id": f"{SCHEDULE_ID_PREFIX}m"}, ReservedId, "belong to schedules"),
            (run, {"new_id": "f", "to": 9}, ResetRefused, "has no position 9"),
            (run, {"new_id": "f", "version": "7"}, ResetRefused, "is not registered"),
            (schedule, {"new_id": "f"}, ResetRefused, "is a schedule"),
            (unknown, {"new_id": "f"}, RunNotFound, "'u'"),
        ):
            with pytest.raises(error, match=text):
                await source.reset(**{"to": 1, "repeat_effects": True, **options})
        assert await engine.count() == 1


@in_loop
async def test_a_repeated_request_finds_its_fork_also_without_the_source():
    checkout = checkout_of(Bank())
    async with Engine.open(":memory:", workflows=[checkout]) as engine:
        run = await engine.start(checkout, "o")
        await reached(run, 3)
        request = ResetRequest("o", 1, bytes(range(16)), 3).into("f")
        await engine.runtime.client.call(request)
        await run.terminate()
        await engine.delete("o")

        assert (await engine.runtime.client.call(request)).ordinal == 1
        assert await engine.count() == 1


@in_loop
async def test_a_copy_that_a_crash_has_cut_never_runs_and_leaves_the_id_free():
    calls: list[int] = []
    bulky = bulky_of(calls)
    async with opened(bulky) as world:
        run = await world.engine.start(bulky, "o")
        await run.signal(note, "before")
        await world.finish(reached(run, 9))
        await run.reset(to=8, new_id="f")
    tickets = [n for n, t in enumerate(world.log) if groups_of(t)[0].workflow_id == "f"]
    (plan,) = world.records(Reset)
    assert len(plan.groups) > 2

    for count in (1, 2, len(plan.groups)):
        async with opened(bulky, log=world.log[: tickets[count]]) as later:
            assert (await later.engine.get(bulky, "f").describe()).status == "terminated"
            fork = await later.engine.get(bulky, "o").reset(to=8, new_id="f")
            await fork.signal(note, "after")
            assert await later.finish(fork.result()) == ["0123456", "before", "after"]
    assert calls == list(range(7))


@in_loop
async def test_a_source_that_has_not_delivered_a_copied_message_is_refused():
    async with opened(family, child) as world:
        await world.finish(reached(await world.engine.start(family, "o"), 3))
    kinds = [{type(record) for _, record in records_in([ticket])} for ticket in world.log]
    called = next(n for n, found in enumerate(kinds) if ChildScheduled in found)
    assert ChildStarted not in kinds[called]

    async with opened(family, child, log=world.log[: called + 1]) as later:
        later.core.ready.clear()  # The outbox has not had its turn.
        with pytest.raises(ResetRefused, match="still delivering its message at position 1"):
            await later.engine.get(family, "o").reset(to=3, new_id="f", repeat_effects=True)


@in_loop
async def test_a_fork_of_a_run_that_has_a_slot_waits_in_the_queue_for_its_own():
    async with opened(job) as world:
        runs = await start_all(world, ONE, "a")

        fork = await runs["a"].reset(to=2, new_id="f")
        await world.settle()

        assert ((await fork.describe()).state, admitted(world)) == ("queued", "a")
        await end(world, runs["a"])
        await end(world, fork)
        assert await fork.result() == "end"


def test_a_fork_request_has_the_options_of_a_reset_request():
    def options(found):
        return [(one.name, one.type, one.default) for one in found]

    assert options(fields(ForkRequest)[3:]) == options(fields(ResetRequest)[2:])
