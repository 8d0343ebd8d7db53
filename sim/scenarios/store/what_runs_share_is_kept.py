"""Continued runs are kept past their retention while an open run shares their signals (CN-10)."""

from sim.harness.store import HOUR_US, StoreHarness


def play(play: StoreHarness) -> None:
    play.log.start("a", retention_s=3600)
    for _ in range(3):
        play.log.continue_run("a", unread=5, retention_s=3600)
    play.log.now_us += 2 * HOUR_US
    play.commit(is_mark=True)
    play.check()
    assert all(play.keeper.index.find("a", ordinal) for ordinal in (1, 2, 3))

    play.log.inherit("a")
    play.commit(is_mark=True)
    play.check()
    assert not any(play.keeper.index.find("a", ordinal) for ordinal in (1, 2, 3))
