"""A member's log on real files, written inline and by the writer thread."""

from __future__ import annotations

import pytest

from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.submitter import DeviceSubmitter
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.host.clock import SystemClock
from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory
from fusee.io.wal.replica_open import open_replica_log
from fusee.log.superblock import BatchId
from fusee.vr.ready import Duty, Install, Save, Write
from tests.support.groups.members import MEMBERS, chain, id_of
from tests.support.logs import GROUP, SMALL


@pytest.mark.parametrize("flush_ns", [85_000, 1_000_000])
def test_duties_are_durable_on_files(owner, tmp_path, flush_ns):
    device = FileDevice(tmp_path, candidate_methods()[0], flush_ns)
    format_directory(device, new_member(BootstrapPoint(GROUP), MEMBERS, 2), now_us=0)
    submitter = DeviceSubmitter(device, owner.wake, SystemClock())
    log = open_replica_log(device, submitter=submitter, sizes=SMALL, reads_ahead=True).log
    old = chain(BatchId(), 3)
    new = chain(id_of(old[0]), 20, size=9_000, mark=1)
    start = id_of(new[-1])
    duties: list[Duty] = [Write((batch,), 0, batch.op - 1) for batch in old]
    duties += [
        Save(1, 0, BatchId(), None),
        Install(1, id_of(old[0]), id_of(old[0]), tuple(new), start, start),
        Save(1, 1, start, None),
    ]
    ended: list[BaseException | None] = []

    for duty in duties:
        log.submit(duty, ended.append)
    owner.turn_until(lambda: len(ended) == len(duties))
    assert submitter.close()
    device.close()

    assert ended == [None] * len(duties)
    device = FileDevice(tmp_path, candidate_methods()[0], flush_ns)
    submitter = DeviceSubmitter(device, owner.wake, SystemClock())
    again = open_replica_log(device, submitter=submitter, sizes=SMALL)
    assert again.log.batches(1, 100, 1 << 30) == [old[0], *new]
    assert (again.superblock.log_view, again.superblock.vouch) == (1, start)
    assert submitter.close()
    device.close()
