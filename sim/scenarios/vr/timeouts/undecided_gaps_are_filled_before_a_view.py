"""Every log has a gap above its commit position, so no view begins until one is filled (H-9)."""

from __future__ import annotations

from fusee.vr.messages import GetBatches
from sim.harness.repair import RepairHarness


def play(play: RepairHarness) -> None:
    play.order(play.lead(), 8)  # At once: no batch says that another one is decided.
    play.settle()
    for slot in range(3):
        play.garble(slot, 2 + 2 * slot, 3 + 2 * slot)
    play.drop(GetBatches)  # Until all have left the old view.
    play.start_all()
    play.pass_time(50)
    play.expect(play.leader() is None, "a view has begun although every log has a gap")
