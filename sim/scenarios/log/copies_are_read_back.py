"""A superblock copy whose write the disk lost is written again."""

from __future__ import annotations

from fusee.base.limits import BLOCK_SIZE
from fusee.log import superblock as sb
from sim.harness.standalone_log import StandaloneLogHarness
from sim.scenarios import ScenarioFailed


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append()
    play.device.lose_after(1)
    play.lead()
    file = play.disk.names[sb.FILE]
    for copy in range(sb.COPY_COUNT):
        block = file.held(sb.copy_offset(copy), BLOCK_SIZE)
        stored = sb.decode_copy(block, copy)
        if not isinstance(stored, sb.SuperblockVersion) or stored.superblock != play.log.superblock:
            raise ScenarioFailed(f"copy {copy} of the superblock was believed to be written")
    play.open()
