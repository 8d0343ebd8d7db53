"""A single remaining copy of the superblock is not trusted."""

from __future__ import annotations

from random import Random

from fusee.base.limits import UNIT_SIZE
from fusee.log import superblock as sb
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append()
    random = Random(1)
    for copy in (0, 1, 3):
        play.disk.garble(sb.FILE, sb.copy_offset(copy) // UNIT_SIZE, random)
    play.expect_refusal(sb.SuperblockRefused)
