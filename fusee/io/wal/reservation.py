"""A blank directory's promise to become one member of one group, kept in the file `reserved`.

    blank ──reserve──> reserved ──found──> member
             <──release──

Each arrow is one file that appears whole or not at all, so a crash leaves one of the three.
The incarnation is drawn with the reservation: what the table of members will say of this
directory is on its disk before anybody is told (L-1). Once there is a superblock the
reservation has no meaning any more, and is taken back: whoever empties the directory by hand and
leaves this file would else get a member that has forgotten everything under its old identity.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

import msgspec

from fusee.base.checksum import HASH_SIZE, hash128
from fusee.base.errors import DirectoryRefused
from fusee.base.limits import BLOCK_SIZE
from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory
from fusee.log.superblock import FILE as SUPERBLOCK

if TYPE_CHECKING:
    from fusee.log.device import Device
    from fusee.log.superblock import Member, SuperblockVersion

FILE = "reserved"


class Reservation(msgspec.Struct, frozen=True, array_like=True):
    """Which slot of which group the directory is kept for."""

    group_id: bytes
    slot: int
    incarnation: bytes


_decode = msgspec.msgpack.Decoder(Reservation | None).decode


def load_reservation(device: Device) -> Reservation | None:
    """Return what a blank directory is reserved for, None for nothing.

    Raises `DirectoryRefused` where there is a superblock, or a file that cannot be read.
    """
    if device.size(SUPERBLOCK) >= 0:
        raise DirectoryRefused(f"{SUPERBLOCK}: this directory is not blank")
    if device.size(FILE) < 0:
        return None
    return _read(device)


def _read(device: Device) -> Reservation | None:
    block = device.read(FILE, 0, BLOCK_SIZE)
    body = block[HASH_SIZE:]
    try:
        if hash128(body) == block[:HASH_SIZE]:
            return _decode(body)
    except msgspec.MsgspecError:
        pass  # As little ours as one whose checksum is wrong.
    raise DirectoryRefused(
        f"{FILE}: it is damaged. The group was not founded with this directory: remove the file,"
        " and run `fusee cluster init` again"
    )


def save_reservation(device: Device, reservation: Reservation | None) -> None:
    """Reserve a blank directory durably, or release it. Raises OSError."""
    body = msgspec.msgpack.encode(reservation)
    device.create(FILE, (hash128(body), body))


def take_back(device: Device) -> None:
    """Release a directory that has its superblock, unless that was done. Raises OSError."""
    if device.size(FILE) < 0:
        return
    with suppress(OSError, DirectoryRefused):  # What cannot be read is written anew.
        if _read(device) is None:
            return
    save_reservation(device, None)


def found_member(
    device: Device, reservation: Reservation, founded: BootstrapPoint, members: tuple[Member, ...]
) -> SuperblockVersion:
    """Make a reserved directory a member of its group, durably. Raises `DirectoryRefused`.

    `members` have this directory in its slot; see `fusee.io.wal.bootstrap`.
    """
    assert members[reservation.slot].incarnation == reservation.incarnation
    new = new_member(founded, members, reservation.slot)
    stored = format_directory(device, new, now_us=0)  # Time comes with the log (TM-2).
    save_reservation(device, None)
    return stored
