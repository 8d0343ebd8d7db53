"""A run is found only by its latest search attributes, even after crashes."""

from __future__ import annotations

from fusee.record.attributes import Attribute, AttributeKind
from sim.harness.store import StoreHarness

TEN = Attribute(AttributeKind.NUMBER, 10)
MANY = Attribute(AttributeKind.TEXT, "many")


def play(play: StoreHarness) -> None:
    play.log.start("a")
    play.log.describe("a", {"Total": TEN, "Paid": TEN})
    play.catch_up()
    play.log.describe("a", {"Total": MANY, "Paid": None})
    play.lose_power(5)
    play.check()
