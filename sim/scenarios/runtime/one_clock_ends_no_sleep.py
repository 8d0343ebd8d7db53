"""A wrong clock on the primary does not end a sleep early (TM-2)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.harness.cluster import ClusterHarness

if TYPE_CHECKING:
    from sim.cluster.process import ReplicaProcess

HOUR_US = 3_600_000_000


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        first = await play.lead()
        await play.start(play.backup(), "a", [["sleep", 3_000]])
        first.world.wall_offset_us = HOUR_US
        await play.sleep(0.05)
        await play.start(play.backup(), "b", [["effect", 0]])  # Then it looks at the time.
        await play.sleep(0.05)
        play.expect(_sleeps(first), "a clock that was set ended a sleep early")

        ahead = play.backup()
        first.world.wall_offset_us, ahead.wall_offset_us = 0, HOUR_US
        await play.sleep(0.05)
        first.node.hand_over(ahead.slot)
        while (second := await play.lead()) is first:
            await play.sleep(0.005)
        play.expect(second.world is ahead, "the lead was not handed over")
        await play.sleep(0.1)
        play.expect(_sleeps(second), "a primary with a wrong clock ended a sleep early")

    play.run(story())


def _sleeps(primary: ReplicaProcess) -> bool:
    return any(run.workflow_id == "a" for run in primary.engine.runtime.core.table.open_runs())
