"""The next boot finds what a boot saved in the superblock, even if no frame confirms it."""

from __future__ import annotations

from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.expect_opening()
    for _ in range(3):
        play.lead()
        play.expect_opening()
