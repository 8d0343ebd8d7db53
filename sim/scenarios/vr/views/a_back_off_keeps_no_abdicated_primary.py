"""A quorum that returns does not wait out the back-off for an abdicated primary (SD-2, N-14)."""

from __future__ import annotations

from sim.harness.pause import PauseHarness


def play(play: PauseHarness) -> None:
    leader = play.back_off()
    old = play.members[leader].state
    view = old.view
    backups = play.others(leader)
    for slot in backups:
        play.crash(slot)
    while not old.is_abdicated:
        play.pass_time()

    play.start(backups[0])
    play.connect(backups[0])
    play.pass_time(350)

    play.expect(old.view > view and old.is_normal, "the group waits for a primary that is silent")
