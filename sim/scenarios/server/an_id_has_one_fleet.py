"""An ID belongs to the fleet of its kept runs, and to any once they are deleted (FL-2, FL-3)."""

from __future__ import annotations

from fusee.base.errors import AlreadyFinished
from sim.harness.fleets import FleetHarness


def play(play: FleetHarness) -> None:
    async def story() -> None:
        await play.settle()
        for ordinal, name in enumerate(["perform", "mail"] * 3, start=1):
            await play.begin(name, "shared", [["effect", 0]])
            await play.ended(f"shared/{ordinal}")
            other = "mail" if name == "perform" else "perform"
            refused = await play.begin(other, "shared", [])
            play.expect(isinstance(refused, AlreadyFinished), f"another fleet answers {refused!r}")
            await play.ask(lambda engine: engine.delete("shared"))
            await play.ask(lambda engine: engine.get("mail", "shared").describe(), play.east)

    play.run(story())
