"""A fleet's last worker records its outcomes, also beside one that has moved (FL-6, SV-21)."""

from __future__ import annotations

import asyncio

from sim.harness.fleets import FleetHarness, ids_in_shard


def play(play: FleetHarness) -> None:
    async def story() -> None:
        await play.settle()
        await play.deploy(play.east, "perform", "mail")
        play.group.ledger.is_calm, ids, runs = True, ids_in_shard(0), []
        for name in ("bill", "mail"):
            await play.begin(name, workflow_id := next(ids), [["slow", 1_500]])
            runs.append(f"{workflow_id}/1")
        await play.sleep(0.05)
        await asyncio.gather(play.vacate(play.west), play.change("east", "mail"))
        play.west.begin()
        await play.ended(*runs)

    play.run(story())
