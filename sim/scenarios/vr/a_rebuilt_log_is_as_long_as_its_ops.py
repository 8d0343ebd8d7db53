"""A log is rebuilt around a long gap, and is then lost. Its doubt covers all that it had (S-23)."""

from __future__ import annotations

from sim.harness.repair import RepairHarness


def play(play: RepairHarness) -> None:
    leader = play.lead()
    hurt, _ = play.others(leader)
    play.decide(leader, 24)
    play.remove_segments(hurt, 2)
    play.remove_segments(hurt)
