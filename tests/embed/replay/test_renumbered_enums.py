"""A run gets the members that it has stored, after a deploy has given them other numbers."""

import enum

import pytest

import fusee
from tests.support.aio import in_loop
from tests.support.waiting import until


def deployed(members, seen):
    decision = enum.Enum("Decision", members)

    async def decide() -> decision:
        return decision.DENIED

    @fusee.workflow(name="loan")
    async def loan(ctx: fusee.Context, given: decision) -> list[str]:
        found = [given, await ctx.step(decide), await ctx.wait_for(fusee.Signal[decision]("plain"))]
        seen.append(members)
        await ctx.wait_for("go")
        return [one.name for one in found]

    return loan, decision


@pytest.mark.since_level(9, "an enum's member is stored with its name")
@in_loop
async def test_an_input_a_result_and_a_signal_in_plain_json_keep_their_members(tmp_path):
    seen = []
    old, decision = deployed("GRANTED DENIED", seen)
    async with fusee.Engine.open(tmp_path, workflows=[old], build="1") as engine:
        run = await engine.start(old, "a", decision.DENIED)
        await run.signal("plain", 2)
        await until(lambda: seen)
    new, _ = deployed("OPEN GRANTED DENIED", seen)

    async with fusee.Engine.open(tmp_path, workflows=[new], build="2") as engine:
        run = engine.get(new, "a")
        await run.signal("go")

        assert await run.result() == ["DENIED"] * 3
