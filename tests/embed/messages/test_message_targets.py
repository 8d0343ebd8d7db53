"""A message records its target in a field, so any signal name is described correctly."""

import pytest

import fusee
from fusee.base.format_levels import FormatLevel
from fusee.journal.machine import Machine
from fusee.journal.texts import RunFacts
from fusee.record.kinds import OpKind, Scheduled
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


@pytest.mark.parametrize(("level", "target"), [(2, ""), (FormatLevel.MESSAGE_TARGETS, "hotel-9")])
def test_only_a_run_of_level_3_records_the_target(level: int, target: str) -> None:
    machine = Machine(RunFacts("trip-9", 1, "trip", "1", format_level=level), None, 0)

    machine.schedule(OpKind.MESSAGE, "go to hotel-9", b"", target="hotel-9")

    assert machine.out == [Scheduled(1, OpKind.MESSAGE, "go to hotel-9", 0, target=target)]
