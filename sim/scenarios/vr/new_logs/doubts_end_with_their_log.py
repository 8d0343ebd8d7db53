"""A member's doubt ends once a later view has dropped the doubted batches (V-11)."""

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
    play.crash(third)
    play.members[third].disk.rot_end()
    play.crash(leader)
    play.start(leader)
    play.start(third)
    play.mend()
    play.expect(play.lead() == second, "the group makes no progress")
    play.pass_time(20)
    play.expect(play.members[third].state.is_normal, "the third member does not follow")
    play.crash(leader)
    play.crash(second)
    play.start(second)
    play.decide(play.lead())
