"""Every log has lost a run of batches, each a different one. The group recovers (H-9)."""

from __future__ import annotations

from sim.harness.repair import RepairHarness


def play(play: RepairHarness) -> None:
    play.decide(play.lead(), 12)
    for slot in range(3):
        play.garble(slot, 2 + 3 * slot, 4 + 3 * slot)
    play.start_all()
