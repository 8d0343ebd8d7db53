"""A level reaches a member that was away, and outlives restarts and a replacement (K-4)."""

from __future__ import annotations

from fusee.base.format_levels import NEWEST_LEVEL
from sim.harness.upgrade import UpgradeHarness


def play(play: UpgradeHarness) -> None:
    leader = play.lead()
    away, replaced = play.others(leader)
    play.finalize(leader)
    play.end_epoch(leader)
    play.lose(away)
    play.settle()
    play.decide(play.lead(), 2)
    play.mend()
    play.pass_time(400)
    play.expect(play.levels(away) == {NEWEST_LEVEL}, "a member that was away misses the level")

    for slot in range(3):
        play.install(slot, NEWEST_LEVEL)
    leader = play.lead()
    new = play.blank(replaced)
    play.ask(leader, new)
    play.turn(new)
    play.expect(play.levels(leader, away, new) == {NEWEST_LEVEL}, "the level was lost")
