"""A blank directory is reserved, released or founded as a whole, wherever a crash comes."""

from __future__ import annotations

import pytest

from fusee.base.errors import DirectoryRefused
from fusee.io.wal.bootstrap import BootstrapPoint
from fusee.io.wal.files import load_superblock
from fusee.io.wal.reservation import (
    FILE,
    Reservation,
    format_member,
    load_reservation,
    save_reservation,
)
from tests.support.fakes.crash_device import CrashDevice, Death
from tests.support.fakes.ram_device import PowerLost, RamDevice
from tests.support.groups.members import MEMBERS, MemberLog, member_device

GROUP = b"a group to found"
MINE = Reservation(GROUP, 1, MEMBERS[1].incarnation)


def test_a_reservation_is_there_until_it_is_released():
    device = RamDevice()
    assert load_reservation(device) is None
    save_reservation(device, MINE)
    assert load_reservation(device) == MINE
    save_reservation(device, None)
    assert load_reservation(device) is None


def test_a_member_s_directory_is_not_blank():
    device = RamDevice()
    save_reservation(device, MINE)
    stored = format_member(device, MINE, BootstrapPoint(GROUP), MEMBERS)
    superblock = stored.superblock
    assert (superblock.slot, superblock.epoch, superblock.members) == (1, 1, MEMBERS)
    with pytest.raises(DirectoryRefused, match="not blank"):
        load_reservation(device)


def test_a_member_that_opens_takes_back_a_reservation_that_a_crash_has_left():
    device, emptied = member_device(), RamDevice()
    save_reservation(device, MINE)
    MemberLog(device)
    emptied.content[FILE] = device.content[FILE]
    assert load_reservation(emptied) is None


@pytest.mark.parametrize("place", [0, 16, 20])
def test_a_damaged_reservation_is_refused_by_name(place):
    device = RamDevice()
    save_reservation(device, MINE)
    device.flip(FILE, place)
    with pytest.raises(DirectoryRefused, match="remove the file"):
        load_reservation(device)


@pytest.mark.parametrize("fate", ["lost", "landed"])
def test_a_crash_leaves_one_of_the_three(fate):
    steps = (
        lambda device: save_reservation(device, MINE),
        lambda device: save_reservation(device, None),
        lambda device: format_member(device, MINE, BootstrapPoint(GROUP), MEMBERS),
    )
    for done, step in enumerate(steps):
        device = CrashDevice()
        for before in steps[:done]:
            before(device)
        device.death = Death(done + 1, fate)
        with pytest.raises(PowerLost):
            step(device)
        left = device.survivor()
        landed = done + (fate == "landed")
        if landed == 3:
            assert load_superblock(left) is not None
        else:
            assert load_reservation(left) == (MINE if landed == 1 else None)
