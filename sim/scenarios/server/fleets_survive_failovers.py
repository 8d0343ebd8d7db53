"""A new primary has the recorded fleets, also if it has led before their last change (FL-1)."""

from __future__ import annotations

from sim.harness.fleets import FleetGroupHarness


def play(play: FleetGroupHarness) -> None:
    async def hand_over(slot: int) -> None:
        play.group.primary.node.hand_over(slot)
        await play.sleep(1.0)
        await play.settle()
        play.expect(play.group.primary.world.slot == slot, f"server {slot} does not lead")

    async def story() -> None:
        await play.settle()
        await play.deploy(play.east, "perform", "mail")
        first = play.group.primary.world.slot
        await play.begin("mail", "m", [["effect", 0], ["sleep", 3_000], ["effect", 0]])
        await hand_over((first + 1) % 3)
        await play.change("east", "mail")
        await hand_over(first)
        await play.ended("m/1")
        play.expect_home("mail", "east")

    play.run(story())
