"""An earlier reign's commit position does not commit this reign's tickets (GN-2)."""

from __future__ import annotations

from sim.harness.node import NodeHarness


def play(play: NodeHarness) -> None:
    leader = play.lead()
    play.decide(leader, 5)
    for target in ((leader + 1) % 3, leader):
        play.members[play.lead()].hand_over(target)
        play.expect(play.lead() == target, "the chosen member does not lead")
    play.isolate(leader)
    play.order(leader)
    play.pass_time(50)  # Abdicated, it has news for its engine.
