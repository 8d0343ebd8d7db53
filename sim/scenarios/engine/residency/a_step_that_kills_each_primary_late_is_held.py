"""A step that kills each primary after 11 s is held, and the run beside it is not (CL-8, CL-9)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.harness.stalls import StallHarness

if TYPE_CHECKING:
    from sim.cluster.process import ReplicaProcess


class Play(StallHarness):
    """The step kills its process instead of stalling it."""

    def stall(self, process: ReplicaProcess) -> None:
        """Kill the process. Its successor must blame runs too."""
        self.let_engines_blame()
        self.group.world.scheduler.after(0, process.die)


def play(play: Play) -> None:
    async def story() -> None:
        await play.work("cause", stalls_at_s=11.0)
        await play.work("other", lasts_s=14.0)

        await play.until_held("cause", "crash-loop")
        await play.finish("other")

        play.expect(play.calls["cause"] == 8, f"the calls were {play.calls}")
        await play.retry("cause")

    play.run(story())
