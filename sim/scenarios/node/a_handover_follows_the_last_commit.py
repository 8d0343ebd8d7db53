"""A handover that waits for a commit begins with that commit, not with a later tick.

See N-16, SD-4.
"""

from __future__ import annotations

from sim.harness.node import NodeHarness


def play(play: NodeHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.pass_time(30)
    view, successor = play.members[leader].state.view, play.others(leader)[0]

    play.order(leader)
    play.members[leader].hand_over(successor)
    play.expect(
        play.members[leader].state.view == view, "the handover does not wait for the commit"
    )
    play.settle()

    play.expect(play.members[leader].state.view > view, "the handover waits for a tick")
