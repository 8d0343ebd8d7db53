"""Shards stay reserved while a worker may not know that its connection has broken (SV-3)."""

from __future__ import annotations

from sim.harness.server import ServerHarness, step_after


def play(play: ServerHarness) -> None:
    async def story() -> None:
        first, _ = await play.settle()
        await play.start_on(first, step_after(200))
        play.cut(first)
        for end in play.group.worker_network.between(0, first.slot):
            end.lose()
        await play.sleep(0.25)
        play.expect_calls(2)
        play.mend()

    play.run(story())
