"""If the first of two concurrent writes is corrupt, it may still have been acknowledged."""

from __future__ import annotations

from fusee.log.recovery.standalone_scan import LogScan
from fusee.testing.world.device import SimDevice
from sim.harness.standalone_log import StandaloneLogHarness
from sim.scenarios import ScenarioFailed


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append()
    play.append()
    play.append(beside=True)
    play.garble(2, 1)
    device = SimDevice(play.disk)
    scan = LogScan(device.read, device.files(), play.log.superblock)
    head = max(batch.op for batch in scan.batches())
    if head != 1 or scan.end.is_certain:
        raise ScenarioFailed(f"the log ends at op {head}: {scan.end.report}")
