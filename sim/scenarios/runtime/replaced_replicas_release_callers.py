"""A caller that waits at a replaced replica does not wait forever (CA-11)."""

from __future__ import annotations

import asyncio

from fusee.base.errors import NoQuorum
from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        group, primary = play.group, await play.lead()
        old = primary.world
        await play.start(old, "a", [["sleep", 5_000]])
        waiting = asyncio.ensure_future(play.result(old, "a"))

        new = group.succeed(old)
        await play.until(lambda: old.is_retired, "no replica takes its place")
        await play.sleep(0.1)

        error = waiting.exception() if waiting.done() else None
        play.expect(
            isinstance(error, NoQuorum) and "was replaced" in str(error),
            "the caller is still waiting",
        )
        told = [line for line in group.world.log if "shut it down for good" in line]
        play.expect(len(told) == 1, f"its log says {len(told)} times that it was replaced")
        await play.result(new, "a")

    play.run(story())
