"""The hello of an abandoned connection does not shorten its worker's lease (SV-7)."""

from __future__ import annotations

from sim.harness.server import ServerHarness, step_after


def play(play: ServerHarness) -> None:
    async def story() -> None:
        first, _ = await play.settle()
        network = play.group.worker_network
        network.late_hellos[first.slot] = 2_000_000
        for end in network.between(0, first.slot):
            end.close()
        await play.sleep(1.85)  # The worker has given that connection up, and has another.
        await play.start_on(first, step_after(300))
        await play.sleep(0.1)
        play.cut(first, is_inward_only=True)
        await play.sleep(0.25)
        play.expect("session:replaced" in play.group.world.marks.counts, "the hello was not late")
        play.expect_calls(2)
        play.mend()

    play.run(story())
