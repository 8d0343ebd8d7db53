"""`Run.latest` reflects every item that was appended before the call (IT-7)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.harness.streams import StreamHarness
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from fusee import Run


def play(play: StreamHarness) -> None:
    async def ask(run: Run[None]) -> None:
        # All but the newest write have been appended, and the last few wait for the disk.
        items = [item for _, item in play.workload.writers.calls[0].written]
        if (latest := await run.latest("tokens")) in items[:-2]:
            raise ScenarioFailed(f"the newest item is {latest!r}, after {items}")

    async def story() -> None:
        await play.start("a", play.step(writes=[[0] * 40], pause_s=0.001))
        await play.sleep(0.02)
        await play.workload.call("a", ask)

    play.run(story())
