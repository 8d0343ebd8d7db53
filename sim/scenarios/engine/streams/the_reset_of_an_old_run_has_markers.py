"""A run that wrote before an upgrade gets the markers of a reset like any other (IT-9)."""

from __future__ import annotations

from sim.harness.streams import OldStreamHarness
from sim.model.old_runs import old_id


def play(play: OldStreamHarness) -> None:
    step = play.step(writes=[[0, 1]])

    async def story() -> None:
        await play.start(old_id(5, "a"), ["say", "hello"], step, step, step)
        await play.sleep(1)
        await play.workload.upgrade()
        await play.workload.call(old_id(5, "a"), lambda run: run.reset(to=2, repeat_effects=True))

    play.run(story())
