"""A primary works again if the operator leaves while its engine quiesces (HO-7, M-12)."""

from __future__ import annotations

from sim.harness.epoch_change import EpochChangeHarness


def play(play: EpochChangeHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        await play.start_step("a", time_ms=1_000)
        command, _ = play.finalize(grace_s=2)
        await play.until(lambda: primary.member.roles.is_leaving, "the engine does not quiesce")
        command.cancel()
        await play.sleep(3)

        play.expect(primary.member.roles.takes_calls, "the primary takes no calls")
        play.expect(primary.node.node.replica.state.epoch == 1, "a withdrawn change was made")
        await play.result(primary.world, "a")
        play.expect(play.group.service.calls == 1, "the step was called again")

    play.run(story())
