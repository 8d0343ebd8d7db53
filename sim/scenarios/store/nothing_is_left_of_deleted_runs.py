"""An expired run is deleted entirely, at a mark, and its ordinal is never reused."""

from __future__ import annotations

from fusee.record.attributes import Attribute, AttributeKind
from sim.harness.store import HOUR_US, StoreHarness

TEN = Attribute(AttributeKind.NUMBER, 10)


def play(play: StoreHarness) -> None:
    for name, retention_s in (("short", 3600), ("long", 7200)):
        play.log.start(name, retention_s=retention_s)
        play.log.work(name, b"x" * 3000)
        play.log.describe(name, {"Total": TEN})
        play.log.close(name)
    play.log.now_us += HOUR_US
    play.commit(is_mark=True)
    play.check()
    assert play.keeper.index.find("short") is None

    play.log.start("short")
    play.log.work("short", b"y" * 3000)
