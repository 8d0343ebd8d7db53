"""If the last acknowledged batch is corrupt, the log may end before it, but never silently."""

from __future__ import annotations

from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    for _ in range(3):
        play.append(900)
    play.garble(3, 0, 1, 2)
    play.open()
    play.append(900)
    play.open()
