"""A fleet that is scaled to zero keeps a workflow that another fleet has too (FL-5)."""

from __future__ import annotations

from sim.harness.fleets import FleetHarness


def play(play: FleetHarness) -> None:
    async def story() -> None:
        await play.settle()
        await play.deploy(play.east, "perform", "mail")
        await play.begin("mail", "m", [["sleep", 500], ["effect", 0]])
        await play.vacate(play.west)
        await play.sleep(2.0)
        play.expect_home("mail", "west")
        play.west.begin()
        await play.ended("m/1")

    play.run(story())
