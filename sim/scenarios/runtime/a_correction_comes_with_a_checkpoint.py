"""A replica that knows a correction only from another's store leads in real time (TM-4, TM-7)."""

from __future__ import annotations

from sim.harness.clocks import HOUR_US, ClockHarness
from sim.harness.unreadable_batch import UnreadableBatchHarness, log_of


class Play(ClockHarness, UnreadableBatchHarness):
    """Three replicas that trim their logs early."""

    _runs = 0


def play(play: Play) -> None:
    async def story() -> None:
        for machine in play.group.machines:
            machine.kept_batches = 0  # Otherwise the batches in memory would do.
        await play.restart_all()
        await play.lead()
        late = play.group.machines[-1]  # The calls go to the first.
        late.leave()
        await play.episode(6 * HOUR_US)
        primary = play.group.primary
        assert primary is not None
        corrected_op = log_of(primary).head.op
        while log_of(primary)._content.log.base.op <= corrected_op:
            await play.work(primary)
        late.begin()
        await play.work(primary, 40)
        for _ in range(10):
            if (await play.lead()).world is not late:
                await play.fail_over()
                await play.sleep(1)

        primary = await play.lead()
        play.expect(primary.world is late, "the replica that was behind is never elected")
        play.expect(log_of(primary).superblock.store_op > 0, "it has taken no checkpoint")
        await play.check_correction()

    play.run(story())
