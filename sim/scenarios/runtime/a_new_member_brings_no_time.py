"""A clock that was wrong during a replacement does not affect group time later (TM-2)."""

from __future__ import annotations

from sim.harness.cluster import STEP_S, ClusterHarness

HOUR_US = 3_600_000_000


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        await play.lead()
        new = play.backup()
        new.lose_disk()
        new.wall_offset_us = HOUR_US
        play.group.operator.see_to(new)
        while (primary := await play.lead()).world is not new:
            primary.node.hand_over(new.slot)
            await play.sleep(10 * STEP_S)
        await play.start(new, "a", [["effect", 0]])

    play.run(story())
