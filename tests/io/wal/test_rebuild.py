"""A member with an intact superblock opens after any damage to its log (S-21 to S-23)."""

from __future__ import annotations

from random import Random

import pytest

from fusee.base.errors import DirectoryRefused, StorageFull
from fusee.io.wal.replica_open import MemberBarred
from fusee.log.batch import build_batch
from fusee.log.device import NoSpace
from fusee.log.frame import ENVELOPE_SIZE, FrameKind
from fusee.log.segment import SegmentSizes, segment_name, segment_number
from fusee.log.superblock import FILE
from tests.support.fakes.ram_device import BLOCK_SIZE, PowerLost, RamDevice
from tests.support.groups.members import At, MemberLog, frames, id_of, member_device
from tests.support.logs import GROUP

COUNT = 30


def written() -> MemberLog:
    log = MemberLog(member_device())
    log.write(COUNT)
    log.seal()
    return log


def frame_of(device: RamDevice, op: int) -> At:
    return next(one for one in frames(device) if (one.kind, one.op) == (FrameKind.BATCH, op))


def ops_in(device: RamDevice, file: str) -> list[int]:
    return [one.op for one in frames(device) if (one.kind, one.file) == (FrameKind.BATCH, file)]


def flip_batch_header(device: RamDevice) -> list[int]:
    frame = frame_of(device, 10)
    device.flip(frame.file, frame.offset + ENVELOPE_SIZE + 50)
    return [10]


def garble_two_blocks(device: RamDevice) -> list[int]:
    frame = frame_of(device, 10)
    device.garble(frame.file, frame.offset, 2 * BLOCK_SIZE)
    return [10, 11]


def garble_segment_headers(device: RamDevice) -> list[int]:
    for file in device.files():
        if segment_number(file):
            device.garble(file, 0, 2 * BLOCK_SIZE)
    return []


def truncate_a_segment(device: RamDevice) -> list[int]:
    frame = frame_of(device, 10)
    lost = [op for op in ops_in(device, frame.file) if op >= 10]
    del device.content[frame.file][frame.offset + 700 :]
    return lost


def remove_the_first_segment(device: RamDevice) -> list[int]:
    lost = ops_in(device, segment_name(1))
    del device.content[segment_name(1)]
    return lost


def damaged_ops(log: MemberLog) -> list[int]:
    return [op for op, _, is_whole in log.held if not is_whole]


@pytest.mark.parametrize(
    "damage",
    [
        flip_batch_header,
        garble_two_blocks,
        garble_segment_headers,
        truncate_a_segment,
        remove_the_first_segment,
    ],
)
def test_damage_costs_only_the_batches_that_it_hits_and_repair_brings_them_back(damage):
    before = written()
    batches = before.batches
    lost = damage(before.device)

    log = MemberLog(before.device)

    for life in (log, log.again()):
        assert damaged_ops(life) == lost
        assert life.log.head == id_of(batches[-1])
        assert life.opened.superblock.unknown is None
    for op in reversed(lost):
        log.rewrite(batches[op - 1])
    assert log.again().batches == batches
    assert log.again().opened.reports == ()


def test_operators_are_told_what_was_damaged_and_the_old_files_are_kept():
    device = written().device
    lost = truncate_a_segment(device)
    old = [bytes(device.content[file]) for file in device.files() if segment_number(file)]

    fetched, rebuilt = MemberLog(device).opened.reports

    assert fetched.endswith(f"fetched from the other replicas: 10 to {lost[-1]}")
    assert rebuilt.startswith(f"{segment_name(2)}: the file was cut short")
    assert [device.content[file] for file in device.files() if file.startswith("damaged-")] == old


def test_a_member_without_any_segment_doubts_all_that_they_can_have_held():
    device = written().device
    for file in filter(segment_number, device.files()):
        del device.content[file]

    log = MemberLog(device)

    doubt = log.again().opened.superblock.unknown
    assert (log.log.head.op, doubt.op) == (0, 1)
    assert doubt.last_op >= COUNT


@pytest.mark.parametrize("second", ["removed", "garbled"])
def test_a_rebuilt_log_that_is_damaged_again_denies_nothing(second):
    device = written().device
    remove_the_first_segment(device)
    del device.content[segment_name(2)]
    MemberLog(device)
    for file in filter(segment_number, device.files()):
        if second == "removed":
            del device.content[file]
        else:
            data = device.content[file]
            for offset in range(2 * BLOCK_SIZE, len(data), BLOCK_SIZE):
                if any(data[offset : offset + 8]):
                    device.garble(file, offset, BLOCK_SIZE)

    assert MemberLog(device).opened.superblock.unknown.last_op >= COUNT


def crashed_opens(damaged: RamDevice) -> list[RamDevice]:
    """Return the disks that a power cut leaves at each point of an open."""
    devices = []
    for calls in range(99):
        device = damaged.copy()
        device.lose_power_after(calls, Random(calls))
        try:
            MemberLog(device)
        except PowerLost:
            device.power_on()
            devices.append(device)
        else:
            return devices
    raise AssertionError("the open does not end")


def test_crashes_at_any_points_of_a_rebuild_and_its_repetition_change_nothing_of_the_result():
    damaged = written().device
    truncate_a_segment(damaged)
    expected = MemberLog(damaged.copy()).held

    once = crashed_opens(damaged)

    assert len(once) > 12
    for first in once:
        for device in (*crashed_opens(first), first):
            assert MemberLog(device).held == expected


def test_a_full_disk_leaves_the_old_log_in_force():
    class Full(RamDevice):
        def create(self, file, chunks):
            raise NoSpace("no space left")

    device = written().device
    lost = truncate_a_segment(device)
    full = Full()
    full.content = device.content

    with pytest.raises(StorageFull, match="Free space and start the replica again"):
        MemberLog(full)
    assert damaged_ops(MemberLog(device)) == lost


def test_batches_behind_more_damage_than_a_scan_searches_through_are_kept():
    sizes = SegmentSizes(first_bytes=32 << 20, next_bytes=32 << 20)
    log = MemberLog(member_device(), sizes=sizes)
    log.write()
    for op in range(2, 28):
        log.append([build_batch(GROUP, 1, 0, op, log.log.head.hash, 0, 0, [(0, bytes(1 << 20))])])
    batches = log.write(2)
    log.seal()
    start, end = frame_of(log.device, 2).offset, frame_of(log.device, 28).offset
    log.device.content[segment_name(1)][start:end] = bytes(end - start)

    opened = MemberLog(log.device, sizes=sizes)

    assert damaged_ops(opened) == list(range(2, 28))
    assert opened.log.head == id_of(batches[-1])


def test_an_old_superblock_is_not_taken_for_missing_segments():
    log = MemberLog(member_device())
    old = bytearray(log.device.content[FILE])
    log.write(2 * COUNT)
    for number in (1, 2):
        del log.device.content[segment_name(number)]
    log.device.content[FILE] = old
    before = log.device.copy().content

    with pytest.raises(MemberBarred, match="older than the log"):
        MemberLog(log.device)
    assert log.device.content == before


def test_a_segment_of_another_directory_is_still_refused():
    device, other = written().device, MemberLog(member_device(slot=2)).device
    device.content[segment_name(1)] = other.content[segment_name(1)]
    del device.content[segment_name(2)]

    with pytest.raises(DirectoryRefused, match="Move it out of the directory"):
        MemberLog(device)
