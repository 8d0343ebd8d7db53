"""Power is lost between any two statements of a transaction: all of it is there, or nothing."""

from __future__ import annotations

from sim.harness.store import STATEMENTS, StoreHarness


def play(play: StoreHarness) -> None:
    for statement in range(STATEMENTS):
        play.log.start(f"{statement}")
        play.log.work("0", b"x" * 300)
        play.lose_power(statement)
        play.check()
