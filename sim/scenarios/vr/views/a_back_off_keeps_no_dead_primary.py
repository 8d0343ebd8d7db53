"""A killed primary is replaced as quickly during a back-off as without one (N-11, N-14)."""

from __future__ import annotations

from sim.harness.pause import PauseHarness


def play(play: PauseHarness) -> None:
    first = play.back_off()
    play.crash(first)
    for slot in play.others(first):
        play.members[slot].disconnected(first)
    play.pass_time(20)
    play.expect(play.leader() is not None, "the reset connections do not end the view at once")
    second = play.lead()

    # This time one backup is down when the primary dies, so it sees no connection end.
    (witness,) = play.others(first, second)
    play.crash(second)
    play.members[witness].disconnected(second)
    play.pass_time(60)
    play.start(first)
    play.connect(first)
    play.pass_time(350)
    play.expect(play.leader() is not None, "the back-off protects a primary that is not connected")
