"""A batch with a flipped bit is never returned."""

from __future__ import annotations

from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    for _ in range(3):
        play.append(900)
    play.flip(3, 700)
    play.open()
