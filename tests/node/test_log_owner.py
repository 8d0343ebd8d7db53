"""Batches that a quorum committed on real files survive the end of all three nodes."""

from __future__ import annotations

from asyncio import get_running_loop
from random import Random

import pytest

from fusee.base.errors import EngineStopped
from fusee.io.disk.calibration import calibrate
from fusee.io.disk.file_device import FileDevice
from fusee.io.host.environment import Environment
from fusee.io.host.wakeup import wake_loop
from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory
from fusee.log.batch import sections
from fusee.log.segment import SegmentSizes
from fusee.node.log_owner import ReplicaLogOwner
from fusee.record.group import decode_section, encode_group
from fusee.testing.world.device import SimDevice
from fusee.testing.world.disk import Disk
from tests.support.aio import in_loop
from tests.support.groups.node_threads import group, primary
from tests.wire.groups import GROUP, members

KIB = 1024
SMALL = SegmentSizes(256 * KIB, 256 * KIB)


class Directories:
    """The directories of three members; `__call__` opens one of them."""

    def __init__(self, path) -> None:
        measured = calibrate(path)
        self.logs: list[ReplicaLogOwner] = []
        self._method, self._flush_ns = measured.method, measured.flush_ns
        self._paths = [path / str(slot) for slot in range(3)]
        for slot, directory in enumerate(self._paths):
            directory.mkdir()
            device = self._device(slot)
            format_directory(device, new_member(BootstrapPoint(GROUP), members(), slot), now_us=0)
            device.close()

    def _device(self, slot) -> FileDevice:
        return FileDevice(self._paths[slot], self._method, self._flush_ns)

    def __call__(self, slot, wake) -> ReplicaLogOwner:
        device, around = self._device(slot), Environment()
        self.logs.append(ReplicaLogOwner(device, around, wake, lambda is_low: None, sizes=SMALL))
        return self.logs[-1]


def group_of(name: str, size: int = 0) -> bytes:
    return encode_group(name + "x" * size, 1, 0, b"\x90")


def names_in(batches) -> list[str]:
    return [
        found.workflow_id.rstrip("x")
        for batch in batches
        for _, section in sections(batch)
        for found in decode_section(section)
    ]


@in_loop
async def test_a_failure_that_nobody_waits_for_is_raised_at_the_next_look():
    disk = Disk()
    format_directory(SimDevice(disk), new_member(BootstrapPoint(GROUP), members(), 0), now_us=0)
    device = SimDevice(disk)
    log = ReplicaLogOwner(device, Environment(), wake_loop(get_running_loop()), lambda is_low: None)
    log.tick()
    device.fail_after(0, Random(1))
    log.storage.submit_seal(lambda error: None)

    with pytest.raises(OSError, match="injected"):
        log.tick()
    log.close()


@in_loop
async def test_what_was_committed_survives_the_end_of_all_members(tmp_path):
    directories = Directories(tmp_path)
    expected = [str(number) for number in range(60)]
    async with group(directories) as found:
        leader = await primary(found)
        for name in expected:  # Several segments of it.
            await leader.commit(group_of(name, 10_000))

    async with group(directories) as found:
        leader = await primary(found)
        await leader.commit(group_of("after"))
        for member in found:
            names: list[str] = []
            op = 1

            async def read(member=member):
                nonlocal op
                await member.until(lambda: bool(member.commit_log.read(op, 100_000)))
                batches = member.commit_log.read(op, 100_000)
                op = batches[-1].op + 1
                return batches

            while len(names) <= len(expected):
                names += names_in(await read())
            assert names == [*expected, "after"]

    assert [log.reports for log in directories.logs] == [()] * 6


@in_loop
async def test_a_log_that_is_closed_begins_no_write_behind_the_one_under_way(tmp_path):
    log = Directories(tmp_path)(0, wake_loop(get_running_loop()))
    log.lead(leads=True)  # A thread writes.
    told: list[BaseException | None] = []
    for _ in range(3):
        log.storage.submit_seal(told.append)

    assert log.close()
    assert len(told) == 3
    assert all(isinstance(error, EngineStopped) for error in told[1:])
