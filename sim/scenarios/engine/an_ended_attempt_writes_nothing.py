"""No item follows the end of its attempt, even if it was written just before (SW-3)."""

from __future__ import annotations

from fusee.executor.items import CROWD
from sim.harness.streams import StreamHarness


def play(play: StreamHarness) -> None:
    stubborn = {"writes": [[0] * 9], "pause_s": 0.001, "is_stubborn": True, "leaves_task": True}
    name, (abandoned,) = play.step(**stubborn, cancel_s=0.008, on_cancel="abandon")

    async def story() -> None:
        await play.start("timed-out", play.step(**stubborn, timeout_s=0.005), ["sleep", 1])
        await play.start("returned", play.step(**stubborn), ["sleep", 1])
        # The items of so many writers wait in their buffers for a while, and their run ends.
        await play.start("abandoned", [name, [abandoned] * CROWD])

    play.run(story())
