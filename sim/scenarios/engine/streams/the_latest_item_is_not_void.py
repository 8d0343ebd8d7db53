"""`Run.latest` passes over the items that a reset has taken back (IT-10)."""

from __future__ import annotations

from sim.checkers.streams import Cursor
from sim.harness.streams import StreamHarness


def play(play: StreamHarness) -> None:
    step = play.step(writes=[[0, 1]])

    async def story() -> None:
        await play.start("a", step, ["sleep", 2.0], step, ["sleep", 5.0])
        await play.sleep(3)
        await play.workload.call("a", lambda run: run.reset(to=2, repeat_effects=True))
        for stream in ("tokens", "status"):
            await play.workload.read_latest(Cursor("a", stream))

    play.run(story())
