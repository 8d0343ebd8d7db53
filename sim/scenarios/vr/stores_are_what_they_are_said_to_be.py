"""C-13: a store that was built of the right chunks, and holds something else, is not used."""

from __future__ import annotations

from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    behind, _ = play.others(leader)
    play.isolate(behind)
    play.let_go(leader)
    play.members[behind].disk.store.spoils = 1
