"""The frame after a torn batch links to the last accepted frame (I-8)."""

from __future__ import annotations

from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.expect_opening()
    play.append()
    play.tear(0)
    play.append(900)
    play.expect_opening()
    for _ in range(2):
        play.append()
    play.expect_opening()
