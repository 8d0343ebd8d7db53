"""An end in doubt, and any frame that could prove it, is read again before it is overwritten."""

from __future__ import annotations

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append()
    play.append()
    play.misread(2, 0)
    play.expect_refusal(DirectoryRefused)
    play.open()
    play.append(5_000)
    play.append()
    play.garble(3, 0)
    for good_reads in (0, 1):  # Of the chain, then of the first search for witnesses.
        play.misread(4, good_reads)
        play.expect_refusal(AcknowledgedDataLost)
