"""A fleet does not retire while its lease lasts, or while only it has a run's code (FL-8)."""

from __future__ import annotations

from fusee.base.errors import ConfigError
from sim.fleets.operator import assign
from sim.harness.fleets import FleetHarness


def play(play: FleetHarness) -> None:
    async def expect_refusal(why: str) -> None:
        end = await play.change("west")
        play.expect(isinstance(end, ConfigError) and why in str(end), f"it retires with {end!r}")

    async def story() -> None:
        await play.settle()
        await play.begin("mail", "m", [["sleep", 3_000], ["effect", 0]])
        play.west.is_away, play.west.hears_of_death = True, 1.0
        play.west.crash()
        await play.sleep(0.05)
        await expect_refusal("until its lease has lapsed")
        await play.sleep(1.0)
        await expect_refusal("1 open runs")
        assign(play.group, play.west, "east", [])
        await play.deploy(play.east, "perform", "mail")
        await play.change("west")
        await play.ended("m/1")

    play.run(story())
