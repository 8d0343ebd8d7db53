"""The steps of workers go on while their servers change the epoch, with no grace period (HO-6)."""

from __future__ import annotations

from sim.harness.epoch_change import ServerEpochChangeHarness


def play(play: ServerEpochChangeHarness) -> None:
    async def story() -> None:
        first, second = await play.settle()
        runs = [await play.start_on(one, [["slow", 2_000]]) for one in (first, second)]
        command, grace = play.finalize(grace_s=0)
        await play.wait_for(command)
        for workflow_id in runs:
            await play.result(play.group.client, workflow_id)

        play.expect(grace.rows() == [], f"{grace.rows()} were interrupted")
        play.expect_calls(2)

    play.run(story())
