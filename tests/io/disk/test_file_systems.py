"""Mounts that may lose acknowledged work are named, and ordinary disks are not."""

from __future__ import annotations

import pytest

from fusee.io.disk.file_systems import durability_warning
from fusee.io.disk.mounts import UNKNOWN_MOUNT, parse_mountinfo

LAYERS = "rw,lowerdir=/l,upperdir=/u,workdir=/w"


def warning_for(description):
    """Return the warning for what follows the dash in a line of /proc/self/mountinfo."""
    (mount,) = parse_mountinfo(f"40 27 0:45 / /data rw,relatime - {description}")
    return durability_warning(mount)


@pytest.mark.parametrize(
    ("description", "words"),
    [
        ("tmpfs tmpfs rw,size=65536k", "gone when the machine stops"),
        ("ramfs none rw", "gone when the machine stops"),
        ("ext4 /dev/zram1 rw", "gone when the machine stops"),
        (f"overlay overlay {LAYERS},userxattr,volatile", "ignores flushes"),
        (f"overlay overlay {LAYERS},fsync=volatile,uuid=on", "ignores flushes"),
        ("fuse.fuse-overlayfs fuse-overlayfs rw,user_id=0", "the container is removed"),
        ("ext4 /dev/sda1 rw,nobarrier", "power-loss protection"),
        ("ceph 10.0.0.1:6789:/ rw,name=admin", "distributed"),
        ("fuse.ceph-fuse ceph-fuse rw", "distributed"),
        ("fuse.glusterfs one:/volume rw,allow_other", "distributed"),
        ("lustre 10.0.0.1@tcp:/fs rw,localflock", "distributed"),
        ("fuse.gcsfuse bucket rw,user_id=0", "object store"),
        ("9p C:\\134 rw,aname=drvfs", "host's memory"),
        ("virtiofs share rw", "host's memory"),
        ("fuse mountpoint-s3 rw,user_id=0", "FUSE"),
        ("fuse.unheard-of source rw", "FUSE"),
    ],
)
def test_the_warning_names_the_file_system_and_what_it_may_lose(description, words):
    warning = warning_for(description)

    assert warning.startswith(f"is on {description.split()[0]}, ")
    assert words in warning


@pytest.mark.parametrize(
    "description",
    [
        "ext4 /dev/nvme0n1p1 rw,discard",
        "xfs /dev/mapper/ram0-data rw,attr2",
        "btrfs /dev/sda2 rw,subvol=/volatile",
        "zfs tank/fusee rw,xattr",
        "overlay overlay rw,lowerdir=/volatile,upperdir=/u,workdir=/w",
    ],
)
def test_a_mount_that_passes_flushes_to_a_disk_gets_no_warning(description):
    assert warning_for(description) is None


def test_an_unknown_mount_gets_no_warning():
    assert durability_warning(UNKNOWN_MOUNT) is None
