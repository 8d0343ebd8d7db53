"""Create the directories of a new group, each with its slot and the member table."""

from __future__ import annotations

import secrets
from typing import TYPE_CHECKING

from fusee.base.addresses import join_address
from fusee.io.disk.calibration import CALIBRATION_FILE, calibrate
from fusee.io.disk.directory import make_directory
from fusee.io.disk.file_device import FileDevice
from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory
from fusee.log.superblock import Member

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from cluster.local.layout import Place


def found(places: Sequence[Place], parent: Path) -> None:
    """Format the directory `parent/NAME` for each replica of a new group."""
    members = tuple(
        Member(slot, place.name, join_address(*place.group), secrets.token_bytes(16))
        for slot, place in enumerate(places)
    )
    founded = BootstrapPoint(secrets.token_bytes(16))
    calibration = calibrate(parent)  # The replicas share a disk, so measure it only once.
    for place, member in zip(places, members, strict=True):
        directory = place.directory(parent)
        make_directory(directory)
        (directory / CALIBRATION_FILE).write_bytes((parent / CALIBRATION_FILE).read_bytes())
        device = FileDevice(directory, calibration.method, calibration.flush_ns)
        try:
            new = new_member(founded, members, member.slot)
            format_directory(device, new, now_us=0)
        finally:
            device.close()
