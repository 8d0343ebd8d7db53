"""A closed run is kept past its retention, and stays awake, until its outbox is empty (OB-4)."""

from __future__ import annotations

from sim.harness.store import HOUR_US, StoreHarness


def play(play: StoreHarness) -> None:
    play.log.start("a", retention_s=3600)
    play.log.close("a", is_sending=True)
    play.log.now_us += 2 * HOUR_US
    play.commit(is_mark=True)
    play.check()
    assert play.keeper.index.awake(0, 9) == [(1, "a", 1)]

    play.log.end_outbox("a", 1)
    play.commit(is_mark=True)
    play.check()
    assert play.keeper.index.find("a", 1) is None
