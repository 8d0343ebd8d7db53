"""A reader that resumes gets each item once and in order, up to the end of the chain (IT-7)."""

from __future__ import annotations

from sim.harness.streams import StreamHarness
from sim.workloads.streams import LARGE_BYTES


def play(play: StreamHarness) -> None:
    burst, slow = play.step(writes=[[0] * 30]), play.step(writes=[[0, 1] * 8], pause_s=0.2)
    pages = play.step(writes=[[0] * 8], padding=LARGE_BYTES)

    async def story() -> None:
        await play.start("a", burst, slow, ["continue", [["say", "again"], pages]])
        await play.start("b", ["say", "hello"], slow, slow)
        await play.start("c", burst, ["continue", [burst, ["say", "between"], burst]])
        await play.sleep(4)
        for name in "bc":
            await play.workload.call(name, lambda run: run.reset(to=1, repeat_effects=True))

    play.run(story())
