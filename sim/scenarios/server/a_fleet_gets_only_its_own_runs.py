"""A worker that starts is told of no active or due run of another fleet (FL-4)."""

from __future__ import annotations

from sim.harness.fleets import FleetHarness


def play(play: FleetHarness) -> None:
    async def story() -> None:
        await play.settle()
        await play.begin("mail", "active", [["slow", 1_000]])
        await play.begin("mail", "parked", [["sleep", 1_000], ["effect", 0]])
        await play.sleep(0.2)
        await play.deploy(play.east, "perform")
        await play.ended("active/1", "parked/1")

    play.run(story())
