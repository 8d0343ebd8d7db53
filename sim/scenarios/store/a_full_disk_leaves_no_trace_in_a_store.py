"""A transaction that failed on a full disk is repeated from the previous commit."""

from __future__ import annotations

from sim.harness.store import STATEMENTS, StoreHarness


def play(play: StoreHarness) -> None:
    play.log.start("a")
    play.catch_up()
    for statement in range(STATEMENTS):
        play.log.work("a")
        play.fill_disk(statement)
        play.check()
