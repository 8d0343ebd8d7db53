"""Messages that wait for a fleet without workers delay no others of their shard (FL-7)."""

from __future__ import annotations

from fusee.base.limits import CHANNELS_PER_SHARD_MAX
from sim.harness.fleets import FleetHarness, ids_in_shard


def play(play: FleetHarness) -> None:
    async def story() -> None:
        await play.settle()
        await play.vacate(play.west)
        ids = ids_in_shard(0)
        for number in range(3 * CHANNELS_PER_SHARD_MAX):
            await play.begin("perform", f"waits-{number}", [["child", "mail", next(ids), []]])
        await play.begin("perform", "beside", [["child", "perform", next(ids), []]])
        await play.ended("beside/1", within_s=0.5)
        play.west.begin()

    play.run(story())
