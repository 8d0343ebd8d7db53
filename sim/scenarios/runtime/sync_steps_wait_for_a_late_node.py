"""Of forty sync steps that starve the node only a few run at a time, and all of them end.

See ST-10.
"""

from __future__ import annotations

from fusee.executor.lag_admission import BURST
from fusee.testing.world.world import Settings
from sim.cluster.starvation import Starvation
from sim.harness.cluster import ClusterHarness

STEPS = 40


class WithThreads(ClusterHarness):
    settings = (Settings(sync_threads=32),) * 3


def play(play: WithThreads) -> None:
    group = play.group

    async def story() -> None:
        primary = await play.lead()
        runner = primary.engine.runtime.runner
        group.service.starvation = Starvation(group.ledger.blame, 200_000, STEPS)
        await play.start(
            play.backup(), "storm", [["sleep", 50], ["gather", [[["sync", 0]]] * STEPS]]
        )
        at_once = 0
        while not group.is_over():
            at_once = max(at_once, len(runner.running))
            await play.sleep(0.005)
        # The first measurement can be over before the first function has begun.
        play.expect(at_once <= 1 + 2 * BURST, f"{at_once} steps ran beside a node that was late")
        play.expect(group.service.calls == STEPS, f"{group.service.calls} calls of {STEPS} steps")

    play.run(story())
