"""A trim removes only what precedes the first needed batch."""

from __future__ import annotations

from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.fill()
    last_of_first = play.log._writer.starts[1].base.op
    play.trim(last_of_first)
    play.fill()
    play.trim(last_of_first + 1)
    play.open()
