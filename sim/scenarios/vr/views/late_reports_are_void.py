"""A delayed log report does not count in a later view change (VOL-1)."""

from __future__ import annotations

from fusee.vr.messages import DoViewChange
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    second, third = (leader + 1) % 3, (leader + 2) % 3
    play.members[leader].hand_over(second)
    play.expect(play.lead(other_than=leader) == second, "the lead was not handed over")
    report = play.said(third, DoViewChange)[-1]
    play.isolate(leader)
    play.decide(second)  # Held by the third member too, which had reported its log before.
    play.crash(second)
    play.mend()
    play.drop(DoViewChange)
    state = play.members[leader].state
    while state.is_normal or not state.is_primary:
        play.pass_time()
    play.members[leader].receive(third, report)
    play.settle()
    if play.leader() == leader:
        play.decide(leader)
