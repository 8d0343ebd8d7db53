"""A worker that wakes after its lease cannot append to the shards that it has lost (SV-2)."""

from __future__ import annotations

from sim.harness.server import LEASE_MS, ServerHarness


def play(play: ServerHarness) -> None:
    async def story() -> None:
        first, second = await play.settle()
        await play.start_on(first, [["slow", 100], ["sleep", 1000], ["effect", 0]])
        first.process.pause(LEASE_MS * 1600, app=True, node=False)
        await play.sleep(LEASE_MS * 1.5 / 1000)
        play.expect(len(second.shards) == 64, "the shards of the paused worker have not moved")

    play.run(story())
