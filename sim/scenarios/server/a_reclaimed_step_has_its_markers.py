"""A reclaimed run takes over no call whose restart markers were lost with the session (WK-4)."""

from __future__ import annotations

from sim.harness.streams import StreamServerHarness


def play(play: StreamServerHarness) -> None:
    async def story() -> None:
        # The server dies as the second attempt begins, and is back before that attempt writes.
        await play.start("a", play.step(writes=[[0]], failures=1, pause_s=3.0))
        while len(play.workload.writers.calls) < 2:
            await play.sleep(0.0005)
        play.group.primary.die()

    play.run(story())
