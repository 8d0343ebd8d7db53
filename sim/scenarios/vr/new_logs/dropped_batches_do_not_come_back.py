"""A new view drops the last batch of a member, which restarts and does not have it again (I-1)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    second, third = (leader + 1) % 3, (leader + 2) % 3
    play.freeze(leader)
    play.isolate(second)
    play.order(leader)  # Durable on the third member only, hence not decided.
    play.settle()
    play.crash(leader)
    play.start(leader)
    play.mend()
    play.isolate(third)
    play.expect(play.lead() == second, "the group makes no progress")
    play.mend()
    play.pass_time(50)
    play.expect(play.members[third].state.is_normal, "the third member does not follow")
    play.crash(third)
    play.start(third)
    play.decide(second)
