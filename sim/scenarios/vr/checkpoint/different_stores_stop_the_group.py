"""If all run stores differ at a mark, that is detected at this mark (C-1)."""

from __future__ import annotations

from msgspec.structs import replace

from fusee.vr.log_selection import Diverged
from fusee.vr.messages import PrepareOk
from sim.harness.checkpoint import CheckpointHarness
from sim.scenarios import ScenarioFailed


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    play.mark(leader)
    try:
        for backup in play.others(leader):
            said = play.said(backup, PrepareOk)[-1]
            other = replace(said.checkpoint, content_id=bytes([backup]) * 16)
            play.members[leader].receive(backup, replace(said, checkpoint=other))
    except Diverged:
        play.crash(leader)
    else:
        raise ScenarioFailed("all run stores differ, and that was not detected")
