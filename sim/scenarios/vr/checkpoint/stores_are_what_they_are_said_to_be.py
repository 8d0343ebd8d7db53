"""A store that was built from the right chunks is rejected if its content differs (C-13)."""

from __future__ import annotations

from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    behind, _ = play.others(leader)
    play.isolate(behind)
    play.mark_until_trimmed(leader)
    play.members[behind].disk.store.spoils = 1
