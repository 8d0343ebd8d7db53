"""A member acknowledges what its disk holds, and nothing that is only in memory (G-3)."""

from __future__ import annotations

from fusee.vr.messages import PrepareOk
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    slow, _ = play.others(leader)
    play.freeze(slow)
    play.decide(leader, 3)
    play.expect(
        all(ok.durable.op == 0 for ok in play.said(slow, PrepareOk)),
        "a member acknowledged what its disk does not hold",
    )
