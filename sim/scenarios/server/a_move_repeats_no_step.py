"""A workflow moves with its running steps, whose shard also has another's (FL-5, FL-6, FL-8)."""

from __future__ import annotations

from sim.harness.fleets import FleetHarness, ids_in_shard


def play(play: FleetHarness) -> None:
    async def story() -> None:
        await play.settle()
        await play.deploy(play.east, "perform", "mail")
        play.group.ledger.is_calm, ids, runs = True, ids_in_shard(0), []
        for name in ("bill", "mail", "mail", "bill"):
            await play.begin(name, workflow_id := next(ids), [["slow", 800], ["effect", 0]])
            runs.append(f"{workflow_id}/1")
        await play.sleep(0.02)
        await play.change("east", "mail")
        play.expect_home("mail", "east")
        await play.ended(*runs)
        play.expect_calls(8)

    play.run(story())
