"""After a step's last restart marker come all items of its outcome, and no others (SW-2, SW-4)."""

from __future__ import annotations

from sim.harness.streams import StreamHarness


def play(play: StreamHarness) -> None:
    async def story() -> None:
        await play.start("at-once", play.step())
        await play.start("retried", play.step(writes=[[0, 1], [0], []], failures=2))
        await play.start("thread", play.step(kind="sync", writes=[[0, 1, 0]], failures=1))
        await play.start("crashed", play.step(writes=[[0, 1, 0]], pause_s=1.0))
        await play.sleep(2.5)
        await play.restart()

    play.run(story())
