"""Nothing is cut off on hearing of a later view (V-4)."""

from __future__ import annotations

from fusee.vr.messages import Commit
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    _, absent = play.others(leader)
    play.isolate(absent)
    play.drop(Commit)
    play.decide(leader)
    play.crash(leader)
    play.mend()
    play.decide(play.lead(other_than=leader))
