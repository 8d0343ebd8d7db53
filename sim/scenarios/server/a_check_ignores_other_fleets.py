"""A worker passes its deploy check without the code of another fleet's runs (FL-10)."""

from __future__ import annotations

from fusee.base.deploy_verdict import DeployState
from sim.deploys.builds import echo
from sim.harness.checked_workers import CheckedWorkersHarness


def play(play: CheckedWorkersHarness) -> None:
    async def story() -> None:
        await play.join("old", "east")
        await play.place_order()
        play.expect_verdict(await play.join("new", "west", [echo]), DeployState.PASSED)
        await play.end_order()

    play.run(story())
