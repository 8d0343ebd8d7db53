"""A worker starts no step after its lease, even if its last acknowledgement was late (SV-3)."""

from __future__ import annotations

from sim.harness.server import ServerHarness, step_after


def play(play: ServerHarness) -> None:
    async def story() -> None:
        first, second = await play.settle()
        await play.start_on(first, step_after(850))
        play.cut(first, is_inward_only=True)
        await play.sleep(0.11)  # The server has answered one more heartbeat.
        play.cut(first)
        await play.sleep(0.35)
        play.group.worker_network.change({(first.slot, 0)})  # Now that answer arrives.
        await play.sleep(0.05)
        play.cut(first)
        await play.sleep(0.3)
        play.expect(len(second.shards) == 64, "the shards of the silent worker have not moved")
        await play.sleep(0.1)
        play.mend()

    play.run(story())
