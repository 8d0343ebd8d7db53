"""A power cut during a superblock repair keeps the two good copies."""

from __future__ import annotations

from random import Random

from fusee.base.limits import BLOCK_SIZE
from fusee.io.wal.files import load_superblock
from fusee.log import superblock as sb
from fusee.testing.world.device import PowerLost, SimDevice
from sim.harness.standalone_log import StandaloneLogHarness
from sim.scenarios import ScenarioFailed


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append()
    older = play.disk.clone().names[sb.FILE]
    play.lead()
    newest = play.log.superblock
    file = play.disk.names[sb.FILE]
    for copy in (2, 3):  # An update that was cut off.
        offset = sb.copy_offset(copy)
        file.put(offset, older.held(offset, BLOCK_SIZE))
    for seed in range(20):
        disk = play.disk.clone()
        device = SimDevice(disk, garbage=1.0)
        device.crash_after(0, Random(seed))
        try:
            load_superblock(device)
        except PowerLost:
            loaded = load_superblock(SimDevice(disk))
            if loaded is None or loaded[0].superblock != newest:
                raise ScenarioFailed("a repair brought an older superblock back") from None
        else:
            raise ScenarioFailed("nothing was repaired")
