"""A batch that a new primary inherits stays that batch, byte for byte (B-1)."""

from __future__ import annotations

from fusee.vr.messages import Commit
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.pass_time(20)
    play.drop(Commit)
    play.decide(leader)  # Only the primary, and its client, know that this is decided.
    play.crash(leader)
    play.mend()
    play.decide(play.lead())
