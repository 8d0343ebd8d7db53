"""A build that serves one fleet is still checked on the runs of another (FL-10)."""

from __future__ import annotations

from fusee.base.deploy_verdict import DeployState
from sim.deploys.builds import echo
from sim.harness.checked_workers import CheckedWorkersHarness


def play(play: CheckedWorkersHarness) -> None:
    async def story() -> None:
        await play.join("old", "east")
        await play.join("reordered", "west", [echo])
        await play.place_order()
        play.expect_verdict(await play.join("reordered", "east"), DeployState.FAILED)
        await play.end_order()

    play.run(story())
