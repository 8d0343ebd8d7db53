"""A store that catches up from the log reads no further than the engine has."""

from __future__ import annotations

from fusee.base.limits import MIB, STORE_QUEUE_BYTES_MAX
from sim.harness.store import SECOND_US, StoreHarness


def play(play: StoreHarness) -> None:
    play.log.start("a")
    for _ in range(STORE_QUEUE_BYTES_MAX // (6 * MIB) + 1):
        play.log.work("a", bytes(6 * MIB))
        play.commit()
    play.log.work("a")
    late = play.log.seal()

    play.run_for(60 * SECOND_US)

    assert play.keeper.index.applied_op == late.op - 1
    play.keeper.feed([late])
