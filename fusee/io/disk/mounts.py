"""Identify the file system and the disk under a directory, as far as the system reports them.

The results are printed, compared and used for safety warnings. The log's format does not depend on
them. What the system does not report is "unknown", never a guess.
"""

import os
import re
import sys
from pathlib import Path
from typing import Literal

from msgspec import Struct

from fusee.io.disk.durable_files import names_in

PowerLossProtection = Literal["yes", "no", "unknown"]

_FEW_INODES = 100
_BYTES_PER_INODE_MAX = 16 << 20
"""With this much for each free inode, a disk is nearly full while a few files still fit."""
_OCTAL = re.compile(r"\\([0-7]{3})")
_SYS_BLOCK = Path("/sys/dev/block")


class Mount(Struct, frozen=True):
    """The file system that holds a path. `fs_type` is "unknown" if the system does not report
    it."""

    mount_point: str
    fs_type: str
    source: str
    options: str = ""


class DiskInfo(Struct, frozen=True):
    """The block device under a file system."""

    name: str
    model: str
    power_loss_protection: PowerLossProtection


UNLIMITED_BYTES = 1 << 62
"""The free space assumed for a file system that reports no size."""
UNKNOWN_MOUNT = Mount(mount_point="", fs_type="unknown", source="unknown")


def find_mount(path: Path) -> Mount:
    """Return the mount that a path is on."""
    if sys.platform != "linux":
        return UNKNOWN_MOUNT
    try:
        text = Path("/proc/self/mountinfo").read_text()
    except OSError:
        # Some sandboxes hide /proc. The engine can still run there.
        return UNKNOWN_MOUNT
    return mount_of(os.path.realpath(path), parse_mountinfo(text))


def free_bytes(place: Path | int) -> int:
    """Return a file system's free space for an ordinary user, given a path or a descriptor.

    A file system without a size limit, such as some tmpfs mounts, reports 0 and counts as endless.
    Space counts only as far as there are inodes for the files that would use it.
    """
    numbers = os.statvfs(place)
    free = numbers.f_bavail * numbers.f_frsize if numbers.f_blocks else UNLIMITED_BYTES
    if numbers.f_files > 0 and 0 <= numbers.f_favail < _FEW_INODES:  # Btrfs reports no inodes.
        return min(free, numbers.f_favail * _BYTES_PER_INODE_MAX)
    return free


def mount_of(path: str, mounts: list[Mount]) -> Mount:
    """Return the mount with the longest matching mount point; among equals, the latest."""
    found = UNKNOWN_MOUNT
    for mount in mounts:
        is_under = mount.mount_point in ("/", path) or path.startswith(mount.mount_point + "/")
        if is_under and len(mount.mount_point) >= len(found.mount_point):
            found = mount
    return found


def parse_mountinfo(text: str) -> list[Mount]:
    """Parse /proc/self/mountinfo (proc(5)); lines of another form are left out."""
    mounts: list[Mount] = []
    for line in text.splitlines():
        before, separator, after = line.partition(" - ")
        fields, rest = before.split(" "), after.split(" ")
        if not separator or len(fields) < 6 or len(rest) < 2:
            continue
        options = ",".join([fields[5], *rest[2:3]])
        mounts.append(Mount(_unescape(fields[4]), rest[0], _unescape(rest[1]), options))
    return mounts


def find_disk(path: Path) -> DiskInfo | None:
    """Return the disk under a path, or None if there is no local block device.

    tmpfs, overlay and network file systems have device numbers without a block device.
    """
    if sys.platform != "linux":
        return None
    device = os.stat(path).st_dev
    return disk_at(_SYS_BLOCK / f"{os.major(device)}:{os.minor(device)}")


def disk_at(entry: Path) -> DiskInfo | None:
    """Read a sysfs entry of a block device, following partitions and simple stacks down."""
    if not entry.exists():
        return None
    block = entry.resolve()
    if (block / "partition").exists():
        block = block.parent
    below = names_in(block / "slaves")
    # For LVM or dm-crypt on one disk, describe that disk. Several disks have no single answer.
    if len(below) == 1:
        return disk_at(block / "slaves" / below[0])
    name = block.name
    cache = _read(block / "queue" / "write_cache")
    return DiskInfo(
        name=name,
        model=_read(block / "device" / "model") or _kind(block),
        power_loss_protection=_protection(name, cache, stacked=bool(below)),
    )


def _protection(name: str, cache: str, *, stacked: bool) -> PowerLossProtection:
    # A physical disk reports whether it has a volatile cache, and without one it loses nothing in a
    # power cut. A virtual disk's report describes the host's settings, not the hardware.
    if stacked or not name.startswith(("nvme", "sd")):
        return "unknown"
    if cache == "write through":
        return "yes"
    return "no" if cache == "write back" else "unknown"


def _kind(block: Path) -> str:
    name = block.name
    driver = (block / "device" / "driver").resolve().name
    if driver.startswith("virtio") or name.startswith("vd"):
        return "virtio"
    for prefix, kind in (("xvd", "Xen"), ("loop", "loop device"), ("md", "software RAID")):
        if name.startswith(prefix):
            return kind
    return "unknown model"


def _read(path: Path) -> str:
    try:
        return path.read_text(errors="replace").strip()
    except OSError:
        # Not every disk has every file.
        return ""


def _unescape(text: str) -> str:
    return _OCTAL.sub(lambda match: chr(int(match[1], 8)), text)
