"""A group of five removes its primary and another member, and then two of three commit (M-14)."""

from __future__ import annotations

from sim.harness.reconfig import FiveReplicaHarness


def play(play: FiveReplicaHarness) -> None:
    leader = play.lead()
    play.decide(leader, 3)
    removed = (leader, next(slot for slot in (0, 1) if slot != leader))
    staying = play.others(*removed)
    play.remove(leader, *removed)
    play.turn(staying[0])
    play.pass_time()
    slots = sorted(play.members[member].state.slot for member in staying)
    play.expect(slots == [0, 1, 2], f"the members that stay have the slots {slots}")

    leader = play.lead()
    friend, absent = (member for member in staying if member != leader)
    for member in (*removed, absent):
        play.stop(member)
    before = play.members[leader].state.commit_op
    play.decide(leader)
    play.expect(play.members[leader].state.commit_op > before, "two of three commit nothing")

    play.mend()
    play.cut(leader, friend, absent)
    before = play.members[leader].state.commit_op
    play.decide(leader)
    play.expect(play.members[leader].state.commit_op == before, "a removed member's ack counts")
