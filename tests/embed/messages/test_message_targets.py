"""A message records its target in a field, so any signal name is described correctly."""

import pytest

import fusee
from fusee.engine.runs.run_state import records_of
from fusee.record.kinds import Scheduled
from sim.harness.engine_group import Group
from tests.support.aio import in_loop


@fusee.workflow
async def hotel(ctx: fusee.Context) -> None:
    await ctx.wait_for("ready to ship")


@fusee.workflow
async def trip(ctx: fusee.Context, hotel_id: str) -> None:
    await ctx.external(hotel_id).signal("ready to ship")


@pytest.mark.parametrize("hotel_id", ["hotel-9", "back to back"])
@in_loop
async def test_the_target_is_described_whatever_the_signal_is_called(hotel_id: str) -> None:
    async with fusee.Engine.open(":memory:", workflows=[hotel, trip]) as engine:
        await engine.start(hotel, hotel_id)
        run = await engine.start(trip, "trip-9", hotel_id)
        await run.result()

        assert (await run.describe()).signalled == [hotel_id]
        assert [entry.name for entry in await run.journal()] == [f"ready to ship to {hotel_id}"]


@in_loop
async def test_a_message_records_its_target() -> None:
    group = Group()
    async with group.joined(hotel, trip) as one:
        group.elect(one)
        await group.settle()
        await one.engine.start(hotel, "hotel-9")

        await one.engine.run(trip, "trip-9", "hotel-9")

        turns = records_of(one.engine.runtime.core.table.latest("trip-9"))
    assert [r.target for turn in turns for r in turn if type(r) is Scheduled] == ["hotel-9"]
