"""A server crashes just after a jump, so its store lacks the runs that look overdue (TM-3)."""

from __future__ import annotations

from sim.harness.clocks import HOUR_US, ServerClockHarness


def play(play: ServerClockHarness) -> None:
    async def cut_the_power() -> None:
        for machine in play.group.machines:
            machine.stores.crash(lambda images: images[0])  # Back to the last savepoint.
        await play.restart_all()

    play.fault = cut_the_power
    play.run(play.episode(6 * HOUR_US))
