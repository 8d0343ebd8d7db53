"""A new directory holds no batches, and nothing is in doubt."""

from __future__ import annotations

from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.expect_opening()
    play.expect_opening()
    play.append()
    play.expect_opening()
