"""A raise that reached no quorum is dropped, and its primary has not used the level (K-4)."""

from __future__ import annotations

from fusee.base.format_levels import OLDEST_LEVEL
from sim.harness.upgrade import UpgradeHarness


def play(play: UpgradeHarness) -> None:
    leader = play.lead()
    play.finalize(leader)
    play.end_epoch(leader)
    play.lose(leader)
    play.decide(play.lead(other_than=leader))
    play.mend()
    play.pass_time(100)
    play.expect(play.levels(0, 1, 2) == {OLDEST_LEVEL}, "an undecided level is in force")
