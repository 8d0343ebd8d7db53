"""`ctx.patched` and `ctx.patch_retired`: changed code replays what the old code recorded."""

from __future__ import annotations

import pytest

from fusee import Context, Query, Signal, WorkflowFailed, workflow
from fusee.record.kinds import Patched
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.run_levels import started_at

go: Signal[None] = Signal[None]("go")
other: Signal[None] = Signal[None]("other")
seen = Query[None, list[bool]]("seen")


async def charge() -> str:
    return "old"


async def charge_with_fee() -> str:
    return "new"


@workflow(name="bill")
async def original(ctx: Context) -> list[str]:
    charges = []
    for _ in range(3):
        charges.append(await ctx.step(charge))
        await ctx.wait_for(go)
    return charges


@workflow(name="bill")
async def with_patch(ctx: Context) -> list[str]:
    charges = []
    for _ in range(3):
        charges.append(await ctx.step(charge_with_fee if ctx.patched("fee") else charge))
        await ctx.wait_for(go)
    return charges


@workflow(name="bill")
async def retired(ctx: Context) -> list[str]:
    charges = []
    for _ in range(3):
        ctx.patch_retired("fee")
        charges.append(await ctx.step(charge_with_fee))
        await ctx.wait_for(go)
    return charges


async def first_round(definition):
    """Return the log of a run that waits for its first signal."""
    async with opened(definition) as world:
        await world.engine.start(definition, "b")
        await world.settle()
    return world.log


async def finish(world):
    run = world.engine.get("bill", "b")
    for _ in range(3):
        await run.signal(go)
    return await world.finish(run.result())


@in_loop
async def test_a_loop_takes_the_new_branch_in_its_next_round_without_shifting_positions():
    async with opened(with_patch, log=await first_round(original)) as world:
        assert await finish(world) == ["old", "new", "new"]
        run = world.engine.get(with_patch, "b")

        assert [entry.patches for entry in await run.journal()] == [
            [],
            [],
            ["fee"],
            [],
            ["fee"],
            [],
        ]
        assert (await run.describe()).patches == ["fee"]


@pytest.mark.parametrize("first", [with_patch, retired])
@in_loop
async def test_a_retired_patch_replays_a_run_that_never_took_the_old_branch(first):
    async with opened(retired, log=await first_round(first)) as world:
        assert await finish(world) == ["new"] * 3


@in_loop
async def test_a_retired_patch_holds_a_run_that_needs_the_old_branch():
    log = await first_round(original)

    async with opened(retired, log=log) as world:
        await world.settle()
        held = world.held("b")

    assert held.reason == "nondeterminism"
    assert "no marker of patch 'fee'" in held.text
    assert "test_patches.py" in held.text
    async with opened(with_patch, log=world.log) as restored:
        assert await finish(restored) == ["old", "new", "new"]


@pytest.mark.parametrize(
    ("recorded", "hint"),
    [(original, 'guard the change with ctx.patched("...")'), (with_patch, "of patch 'fee' here")],
)
@in_loop
async def test_the_hint_of_a_mismatch_names_patches(recorded, hint):
    @workflow(name="bill")
    async def changed(ctx: Context) -> None:
        await ctx.sleep(1)

    async with opened(changed, log=await first_round(recorded)) as world:
        await world.settle()

        assert hint in world.held("b").text


def asking(ask):
    """Return a workflow that asks in three turns, with no operation between them."""

    @workflow(name="bill")
    async def bill(ctx: Context) -> None:
        answers: list[bool] = []
        ctx.on_query(seen)(lambda: answers)
        for wait in [ctx.wait_for(go), ctx.wait_for(go), ctx.wait_for(other)]:
            answers.append(ask(ctx))
            await wait

    return bill


@in_loop
async def test_a_marker_does_not_change_the_answer_of_an_earlier_turn():
    """All three calls precede position 4, but the first was made before the deploy (PA-1)."""
    async with opened(asking(lambda ctx: False)) as old:
        run = await old.engine.start(asking(lambda ctx: False), "b")
        await run.signal(go)
        await old.settle()
    patched = asking(lambda ctx: ctx.patched("fee"))

    async with opened(patched, log=old.log) as new:
        await new.engine.get(patched, "b").signal(go)
        await new.settle()
        assert await new.engine.get(patched, "b").query(seen) == [False, True, True]

    async with opened(patched, log=new.log) as replayed:
        assert await replayed.engine.get(patched, "b").query(seen) == [False, True, True]
        assert len(replayed.records(Patched)) == 1


@in_loop
async def test_a_closed_run_takes_the_old_branch_when_it_is_replayed_for_a_query():
    def ending(ask):
        @workflow(name="bill")
        async def bill(ctx: Context) -> None:
            await ctx.step(charge)
            answers = [ask(ctx)]
            ctx.on_query(seen)(lambda: answers)

        return bill

    log = await first_round(ending(lambda ctx: False))

    async with opened(ending(lambda ctx: ctx.patched("fee")), log=log) as world:
        assert await world.engine.get("bill", "b").query(seen) == [False]


@pytest.mark.parametrize(
    ("ids", "text"), [([""], "patch ID"), (range(1001), "at most 1,000 patch IDs")]
)
@in_loop
async def test_a_bad_patch_id_is_refused(ids, text):
    @workflow
    async def bill(ctx: Context) -> None:
        for one in ids:
            ctx.patched(str(one))

    async with opened(bill) as world:
        with pytest.raises(WorkflowFailed, match=text):
            await world.engine.run(bill, "b")


def pay_asking(places):
    """Return a workflow that asks about one patch before and after a wait, or does not."""

    def is_new(ctx: Context) -> bool:
        return ctx.patched("capture")

    @workflow(name="bill")
    async def pay(ctx: Context) -> list[bool]:
        answers = []
        for _ in range(2):
            answers.append(places == "helper" and is_new(ctx))
            answers.append(places in ("both", "first") and ctx.patched("capture"))
            await ctx.wait_for(go)
            answers.append(places == "helper" and is_new(ctx))
            answers.append(places == "both" and ctx.patched("capture"))
        return answers

    return pay


@pytest.mark.parametrize(("places", "warnings"), [("both", 1), ("helper", 1), ("first", 0)])
@in_loop
async def test_an_older_run_that_gets_both_answers_at_two_places_warns_once(
    places, warnings, caplog
):
    with started_at(9 - 1):
        log = await first_round(pay_asking(""))
    for _ in range(2):  # The second engine replays the change of the answer.
        async with opened(pay_asking(places), log=log, strict=False) as world:
            await world.engine.get("bill", "b").signal(go)
            await world.settle()
        log = world.log

    said = [one.getMessage() for one in caplog.records if "patch 'capture'" in one.getMessage()]
    assert len(said) == warnings
    assert caplog.text.count("[split-patch]") == warnings
    assert all(text.count("test_patches.py:") == 2 for text in said)


@pytest.mark.since_level(9, "the places of a patch share its old branch")
@pytest.mark.parametrize("places", ["both", "helper"])
@in_loop
async def test_a_second_place_follows_the_first_until_the_next_round(places):
    log = await first_round(pay_asking(""))
    for _ in range(2):  # The second engine replays the change of the answer.
        async with opened(pay_asking(places), log=log) as world:
            run = world.engine.get("bill", "b")
            await run.signal(go)
            await world.settle()
            log, status = world.log, (await run.describe()).status
            answers = status == "completed" and await run.result()

    assert answers[places == "both" :: 2] == [False, False, True, True]


def refunds(is_patched):
    @workflow(name="refunds")
    async def definition(ctx: Context) -> None:
        @ctx.on_update("refund")
        async def refund() -> str:
            return await ctx.step(charge_with_fee) if is_patched and ctx.patched("fee") else "old"

        await ctx.wait_for(go)

    return definition


@in_loop
async def test_an_update_that_ended_in_the_last_turn_keeps_the_old_branch():
    old, new = refunds(is_patched=False), refunds(is_patched=True)
    async with opened(old) as world:
        run = await world.engine.start(old, "r")
        assert await run.update("refund") == "old"

    async with opened(new, log=world.log) as world:
        run = world.engine.get(new, "r")
        assert await run.update("refund") == "new"

        assert [entry.kind for entry in await run.journal()].count("step") == 1
