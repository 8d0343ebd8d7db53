"""Workers reclaim their shards from the next primary, and their functions go on (SV-4, SV-7)."""

from __future__ import annotations

from sim.harness.server import ServerGroupHarness


def play(play: ServerGroupHarness) -> None:
    async def story() -> None:
        first, second = await play.settle()
        # One function ends while there is no primary, and the other after the failover.
        ids = [await play.start_on(first, [["slow", 800]])]
        ids.append(await play.start_on(second, [["slow", 5]]))
        play.group.primary.die()
        for workflow_id in ids:
            await play.result(play.group.client, workflow_id)
        play.expect_calls(2)

    play.run(story())
