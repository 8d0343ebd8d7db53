"""A group does not shrink while a member that stays is down, but does without the others (M-13)."""

from __future__ import annotations

from sim.harness.reconfig import FiveReplicaHarness


def play(play: FiveReplicaHarness) -> None:
    leader = play.lead()
    first, second, *dead = play.others(leader)
    for member in dead:
        play.crash(member)
    play.pass_time(400)
    play.remove(leader, first, second)
    play.pass_time(400)
    play.expect(play.epochs(leader) == {1}, "the group has shrunk to one live member of three")
    play.decide(leader)

    pending = play.members[leader].state.pending_table
    assert pending is not None
    play.members[leader].withdraw_members(pending.members)
    play.remove(leader, *dead)
    play.turn(leader)
    play.decide(leader)
