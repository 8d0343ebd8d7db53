"""Reserve a blank directory for one slot of one group, in the file `reserved`.

    blank ──reserve──> reserved ──found──> member
             <──release──

Each transition creates one file atomically, so a crash leaves one of the three states. The
reservation includes a new random incarnation, which is durable before any other process learns it
(L-1).

The reservation is cleared once there is a superblock. Otherwise an operator who emptied the
directory but left this file would get a member with its old identity and none of its data.
"""

from contextlib import suppress

import msgspec

from fusee.base.checksum import HASH_SIZE, hash128
from fusee.base.errors import DirectoryRefused
from fusee.base.limits import BLOCK_SIZE
from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory
from fusee.log.superblock import FILE as SUPERBLOCK
from fusee.log.superblock import Member, SuperblockVersion
lazy from fusee.log.device import Device

FILE = "reserved"


class Reservation(msgspec.Struct, frozen=True, array_like=True):
    """The group and slot for which a directory is reserved."""

    group_id: bytes
    slot: int
    incarnation: bytes


_decode = msgspec.msgpack.Decoder(Reservation | None).decode


def load_reservation(device: Device) -> Reservation | None:
    """Return the reservation of a blank directory, or None.

    Raises `DirectoryRefused` if there is a superblock, or if the file is damaged.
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
        pass  # Treat it like a wrong checksum.
    raise DirectoryRefused(
        f"{FILE}: it is damaged. No group was created with this directory: remove the file, and"
        " run `fusee cluster init` again"
    )


def save_reservation(device: Device, reservation: Reservation | None) -> None:
    """Durably reserve a blank directory, or release it with None. Raises OSError."""
    body = msgspec.msgpack.encode(reservation)
    device.create(FILE, (hash128(body), body))


def clear_reservation(device: Device) -> None:
    """Clear the reservation of a formatted directory, if it still has one. Raises OSError."""
    if device.size(FILE) < 0:
        return
    with suppress(OSError, DirectoryRefused):  # Overwrite a file that cannot be read.
        if _read(device) is None:
            return
    save_reservation(device, None)


def format_member(
    device: Device, reservation: Reservation, founded: BootstrapPoint, members: tuple[Member, ...]
) -> SuperblockVersion:
    """Durably turn a reserved directory into a member of its group. Raises `DirectoryRefused`.

    `members` must list this directory in its slot. See `fusee.io.wal.bootstrap`.
    """
    assert members[reservation.slot].incarnation == reservation.incarnation
    new = new_member(founded, members, reservation.slot)
    stored = format_directory(device, new, now_us=0)  # The group's time comes from its log (TM-2).
    save_reservation(device, None)
    return stored
