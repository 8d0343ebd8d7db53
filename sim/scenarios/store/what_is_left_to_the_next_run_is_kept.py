"""A continued run is kept past its retention until its successor has its unread signals."""

from __future__ import annotations

from sim.harness.store import HOUR_US, StoreHarness


def play(play: StoreHarness) -> None:
    play.log.start("a", retention_s=3600)
    play.log.continue_run("a", unread=5)
    play.log.now_us += 2 * HOUR_US
    play.commit(is_mark=True)
    play.check()
    assert play.keeper.index.find("a", 1) is not None

    play.log.inherit("a")
    play.commit(is_mark=True)
    play.check()
    assert play.keeper.index.find("a", 1) is None
