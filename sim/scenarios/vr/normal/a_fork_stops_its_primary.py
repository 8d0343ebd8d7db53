"""A primary stops if a member holds a different batch for the same op and view (B-3)."""

from __future__ import annotations

from fusee.log.superblock import BatchId
from fusee.vr.log_selection import Diverged
from fusee.vr.messages import PrepareOk
from sim.harness.protocol import ProtocolHarness
from sim.scenarios import ScenarioFailed


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    backup, _ = play.others(leader)
    view = play.members[leader].state.view
    other = PrepareOk(epoch=1, view=view, durable=BatchId(1, b"another batch..."), head_op=1)
    try:
        play.members[leader].receive(backup, other)
    except Diverged:
        play.crash(leader)
    else:
        raise ScenarioFailed("a fork was taken for an ack")
