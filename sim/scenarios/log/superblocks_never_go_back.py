"""If one superblock copy missed an update, the three newer copies count."""

from __future__ import annotations

from fusee.log import superblock as sb
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append()
    before = play.disk.names[sb.FILE].unit(0)
    play.open()
    play.disk.lose(sb.FILE, 0, before)
    play.open()
    play.append()
    play.open()
