"""A misdirected block on top of the last batch counts as damage, not as older content."""

from __future__ import annotations

from fusee.base.limits import BLOCK_SIZE, UNIT_SIZE
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    for _ in range(3):
        play.append()
    name, unit = play.frame(2)
    older = play.disk.names[name].held(unit * UNIT_SIZE, BLOCK_SIZE)
    play.disk.misdirect(name, play.frame(3)[1] * UNIT_SIZE, older)
    play.open()
