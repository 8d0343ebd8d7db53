"""A primary repairs its log even if a read arrives before each heartbeat (H-1, Q-1).

Seed 940002442 of the protocol level: it never asked for its damaged batches, and so, at the bound
of N-8, ordered nothing any more.
"""

from __future__ import annotations

from sim.harness.protocol import STEP_NS, ProtocolHarness
from sim.protocol.disk import Condition


def play(play: ProtocolHarness) -> None:
    play.form(3, kept=0)
    leader = play.lead()
    play.decide(leader, 4)
    member = play.members[leader]
    member.disk.rot_late(2)
    member.miss(2)
    for token in range(20):
        play.now_ns += STEP_NS // 2
        member.read(token)
        for one in play.members:
            one.tick()
        play.settle()
    play.expect(member.disk.frames[1].condition is Condition.WHOLE, "the batch was not repaired")
