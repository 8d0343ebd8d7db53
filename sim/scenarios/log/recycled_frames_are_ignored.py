"""The old frames in a recycled segment count neither as damage nor as data."""

from __future__ import annotations

from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.expect_opening()
    for _ in range(6):
        play.fill()
        play.trim(play.log.durable_op)
    play.expect_opening()
    play.append()
    play.tear(1)
    play.append(5_000)
    play.expect_opening()
