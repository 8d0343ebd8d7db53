"""A boot numbers its frames above all earlier ones, even those that left no trace."""

from __future__ import annotations

from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.expect_opening()
    play.append()
    for _ in range(3):
        play.tear()
        play.append(5_000)
        play.expect_opening()
