"""A worker that has failed its deploy check takes steps only if no other does (RP-20)."""

from __future__ import annotations

from fusee.base.deploy_verdict import DeployState
from sim.harness.checked_workers import CheckedWorkersHarness


def play(play: CheckedWorkersHarness) -> None:
    async def story() -> None:
        good = await play.join("old")
        await play.place_order()
        bad = await play.join("reordered")
        play.expect_verdict(bad, DeployState.FAILED)
        await play.serve(good, slots=0)
        await play.serve(play.group.client)
        await play.serve(bad)
        await play.within(3.0, play.render(good, "a", *[(False, 200, 0)] * 4))
        machines = {one.world for callers in play.workload.calls.values() for one in callers}
        play.expect(bad not in machines, "the bad build has run a step beside a good process")
        play.group.client.process.close()
        await play.within(3.0, play.render(good, "b", (False, 0, 0)))
        await play.end_order()

    play.run(story())
