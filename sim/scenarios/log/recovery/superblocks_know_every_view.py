"""A superblock that went back by one view is refused, even if only a torn frame shows it."""

from __future__ import annotations

from fusee.base.errors import DirectoryRefused
from fusee.log import superblock as sb
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append()
    before = bytes(play.disk.names[sb.FILE].image)
    play.lead()
    play.tear(0, 1)
    play.append(5_000)
    play.disk.names[sb.FILE].put(0, before)
    play.expect_refusal(DirectoryRefused)
