"""An engine becomes primary only once its inherited batches are committed (GN-1)."""

from __future__ import annotations

from fusee.vr.messages import Batches
from sim.harness.node import NodeHarness


def play(play: NodeHarness) -> None:
    leader = play.lead()
    following, last = (leader + 1) % 3, (leader + 2) % 3
    play.decide(leader, 2)
    play.crash(last)
    play.members[last].disk.rot(1)
    play.drop(Batches)
    play.start(last)
    play.pass_time(30)
    play.cut(following, leader, one_way=True)
    play.order(leader)
    play.settle()
    play.crash(leader)
    # The next primary holds what was ordered; the last one follows, and acknowledges nothing (H-2).
    for _ in range(12):
        play.pass_time()
    play.expect(play.leader() == following, "the member that holds the batch does not lead")
    play.expect(play.members[last].state.is_normal, "no member has replied")
    play.expect(not play.members[following].leads, "an engine leads on what is undecided")
