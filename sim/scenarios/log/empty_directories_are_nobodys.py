"""A replica that starts on an empty volume reports this and formats nothing (L-1)."""

from __future__ import annotations

from fusee.io.wal.replica_open import MemberBarred, open_replica_log
from fusee.testing.world.device import SimDevice
from fusee.testing.world.disk import Disk
from sim.harness.replica_log import ReplicaLogHarness
from sim.protocol.logged_disk import InlineSubmitter
from sim.scenarios import ScenarioFailed


def play(play: ReplicaLogHarness) -> None:
    play.write(2)
    device = SimDevice(Disk())
    try:
        open_replica_log(device, submitter=InlineSubmitter(device))
    except MemberBarred:
        play.expect(not device.files(), "an empty directory was written to")
    else:
        raise ScenarioFailed("an empty directory was opened as that of a member")
