"""A deposed primary's heartbeat with a fast clock does not give its successor a quorum (Q-2)."""

from __future__ import annotations

import msgspec

from fusee.vr.messages import Commit
from sim.harness.protocol import MS, ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.pass_time(20)
    beat = play.said(leader, Commit)[-1]
    second, third = (leader + 1) % 3, (leader + 2) % 3
    play.members[leader].hand_over(second)
    play.expect(play.lead(other_than=leader) == second, "the lead was not handed over")
    play.pass_time(20)
    ahead = msgspec.structs.replace(beat, sent_ns=play.members[second].now_ns + 60_000 * MS)
    play.members[third].receive(leader, ahead)
    play.settle()
    heard_ns = play.members[second].state.heard_ns[third]
    play.expect(
        heard_ns <= play.members[second].now_ns,
        "a primary believes that it is followed in a minute",
    )
