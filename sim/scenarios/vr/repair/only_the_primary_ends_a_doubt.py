"""A lagging backup's head does not end another member's doubt (H-12)."""

from __future__ import annotations

from sim.harness.repair import RepairHarness


def play(play: RepairHarness) -> None:
    witness = play.lose_witness()
    play.remove_segments(witness)
    play.start(witness)
    play.mend()
    play.connect(witness)
    play.pass_time(500)
    play.expect(play.leader() is None, "a view begins without a batch that was decided")
