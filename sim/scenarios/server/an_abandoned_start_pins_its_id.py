"""A start whose caller has died keeps other fleets from its ID until it has ended (FL-3)."""

from __future__ import annotations

import asyncio

from sim.harness.fleets import FleetHarness


def play(play: FleetHarness) -> None:
    async def story() -> None:
        await play.settle()
        await play.begin("mail", "first", [])  # The client now knows the workflow.
        client, network = play.group.client, play.group.worker_network
        network.change({(play.west.slot, server.slot) for server in play.group.machines})
        starting = asyncio.ensure_future(play.begin("mail", "shared", [["sleep", 500]]))
        await play.sleep(0.01)  # The worker has sent the start, which is delayed.
        starting.cancel()
        client.hears_of_death = 1.0
        client.crash()
        rival = asyncio.ensure_future(play.begin("perform", "shared", [["sleep", 500]], play.east))
        await play.sleep(0.05)
        play.mend()
        await rival
        await play.ended("shared/1")

    play.run(story())
