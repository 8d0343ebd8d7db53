"""A repair that ends when its batch has been replaced makes nothing else durable (S-4)."""

from __future__ import annotations

from fusee.vr.ready import Rewrite, Write
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    second, third = (leader + 1) % 3, (leader + 2) % 3
    play.freeze(leader)
    play.isolate(second)
    play.order(leader)  # Durable on the third member only, hence not decided.
    play.settle()
    play.crash(third)
    play.members[third].disk.rot(2)
    play.start(third)
    play.hold(third, Rewrite)
    play.pass_time(50)  # The primary has given the batch once more.
    play.crash(leader)
    play.start(leader)
    play.mend()
    play.hold(third, Rewrite)
    play.expect(play.lead() == second, "the group makes no progress")
    play.pass_time(20)
    play.expect(play.members[third].state.head_op == 1, "the batch was not dropped")
    play.hold(third, Write)
    play.order(second)
    play.release(Rewrite)
    play.settle()
