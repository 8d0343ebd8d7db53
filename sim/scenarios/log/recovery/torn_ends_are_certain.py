"""A torn write ends the log without doubt, whichever part of it landed."""

from __future__ import annotations

from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.expect_opening()
    play.append()
    for units in ((0,), (1, 5), (), (0, 1, 2, 9)):
        play.tear(*units)
        play.append(5_000)
        play.expect_opening()
        play.append()
    play.expect_opening()
