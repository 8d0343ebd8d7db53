"""A replica offers its new checkpoint during a view change that waits for the recipient (C-14)."""

from __future__ import annotations

from fusee.store.applier import MARK_S
from sim.harness.unreadable_batch import UnreadableBatchHarness, log_of

COPY_S = 2.0
"""Enough for the copy and the election, and less than the timeout of a view."""


def play(play: UnreadableBatchHarness) -> None:
    async def lose_the_first_donor(*, restarts_second: bool) -> None:
        primary, machines = await play.lead(), play.group.machines
        # The donor's own view times out before its store makes a checkpoint. The next is `late`'s.
        donor, late = (machines[(primary.world.slot + ahead) % 3] for ahead in (1, 2))
        assert donor.process is not None
        assert late.process is not None
        head_op = log_of(late.process).head.op
        late.leave()
        states = [one.node.node.replica.state for one in (primary, donor.process)]
        while min(state.checkpoints.floor_op for state in states) <= head_op:
            await play.work(primary)
        await play.work(primary)
        await play.sleep(11)  # Then stores are flushed.

        def is_fetching() -> bool:
            if late.process is None or not late.is_serving:
                return False
            return late.process.node.node.replica.state.checkpoints.fetch is not None

        late.begin()
        await play.until(is_fetching, "the lagging replica asks for no checkpoint")
        primary.world.leave()
        if restarts_second:
            donor.crash()  # Its log then does not show that the last batch is committed.
        await play.sleep(MARK_S + COPY_S)
        play.expect(play.group.primary is not None, "the group waits for a view to time out")
        primary.world.begin()
        await play.work(await play.lead())
        await play.level()

    async def story() -> None:
        await lose_the_first_donor(restarts_second=False)
        await lose_the_first_donor(restarts_second=True)

    play.run(story())
