"""A backup loses its segments and catches up. Then it helps to replace the primary (H-12)."""

from __future__ import annotations

from sim.harness.repair import RepairHarness


def play(play: RepairHarness) -> None:
    leader = play.lead()
    hurt, _ = play.others(leader)
    play.decide(leader, 2)
    play.remove_segments(hurt)
    play.start(hurt)
    play.connect(hurt)
    play.pass_time(100)
    play.crash(leader)
    play.lead(other_than=leader)
