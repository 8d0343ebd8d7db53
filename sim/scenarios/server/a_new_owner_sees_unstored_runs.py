"""A new owner finds the runs that are committed but not yet in the run store (SV-13)."""

from __future__ import annotations

from sim.harness.server import ServerHarness


def play(play: ServerHarness) -> None:
    async def story() -> None:
        first, _ = await play.settle()
        play.group.primary.is_store_hanging = True
        workflow_id = await play.start_on(first, [["slow", 100]])
        first.is_away = True
        first.crash()
        await play.sleep(1.0)  # A call would load the run, so nobody asks for it.
        play.expect(f"{workflow_id}/1" in play.group.ledger.facts.closed, "the run was not resumed")
        play.group.primary.mend_store()

    play.run(story())
