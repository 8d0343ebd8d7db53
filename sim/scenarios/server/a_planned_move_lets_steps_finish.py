"""Shards move one at a time to a worker that joins, and no step runs twice (SV-6)."""

from __future__ import annotations

from unittest.mock import patch

from sim.harness.server import ServerHarness


def play(play: ServerHarness) -> None:
    async def story() -> None:
        first, second = await play.settle()
        second.is_away = True
        second.process.close()
        await play.until(lambda: len(first.shards) == 64, "the shards do not move")
        program = [["slow", 100], ["sleep", 300], ["effect", 0]]
        workflow_id = await play.start_on(first, program, shard=0)  # It is the first to move.
        second.begin()
        await play.result(play.group.client, workflow_id)
        play.expect(0 in second.shards, "the shard has not moved")
        play.expect_calls(2)

    with patch("fusee.worker.stragglers.STRAGGLERS_MAX", 0):  # Only the grace period is left.
        play.run(story())
