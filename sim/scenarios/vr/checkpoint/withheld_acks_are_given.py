"""A primary that lacked a batch counts its own disk again after it gets a checkpoint (C-5)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Build, Made
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    hurt, sound = play.others(leader)
    play.hold(hurt, Made)
    play.mark_until_trimmed(leader)
    play.crash(hurt)
    play.members[hurt].disk.rot(1)
    play.crash(leader)
    play.start(hurt)
    play.hold(hurt, Build)
    if play.lead() != hurt:
        play.members[sound].hand_over(hurt)
        play.settle()
    play.expect(play.lead() == hurt, "the wrong member leads")
    play.decide(hurt)
    state = play.members[hurt].state
    play.expect(state.commit_op < state.head_op, "a disk counts that misses a batch")
    play.release(Build)
    play.pass_time(100)
    play.expect(state.commit_op == state.head_op, "an ack was withheld, and never given")
