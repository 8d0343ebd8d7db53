"""A level is raised only if all members read it and are connected; a quorum is not enough (K-4)."""

from __future__ import annotations

from fusee.base.format_levels import NEWEST_LEVEL, OLDEST_LEVEL
from sim.harness.upgrade import UpgradeHarness


def play(play: UpgradeHarness) -> None:
    leader = play.lead()
    older, _ = play.others(leader)
    play.crash(older)
    play.members[leader].disconnected(older)
    play.finalize(leader)
    play.pass_time(100)
    play.expect(play.levels(leader) == {OLDEST_LEVEL}, "the level is raised without a member")

    play.install(older, OLDEST_LEVEL)
    play.pass_time(100)
    play.expect(play.levels(leader) == {OLDEST_LEVEL}, "the level is raised over an older member")

    play.install(older, NEWEST_LEVEL)
    play.pass_time(100)
    play.expect(play.levels(0, 1, 2) == {NEWEST_LEVEL}, "the level is never raised")
