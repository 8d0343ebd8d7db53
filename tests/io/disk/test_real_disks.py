"""File systems made for the test: a full one, a stacked one, a read-only one."""

from __future__ import annotations

import errno
import os
import subprocess
import sys

import msgspec
import pytest

from fusee.base.errors import DirectoryRefused
from fusee.base.limits import STORAGE_RESERVE_BYTES
from fusee.io.disk.calibration import CALIBRATION_FILE, calibrate, encode
from fusee.io.disk.directory import Directory
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.disk_check import check_disk, render
from fusee.io.wal.files import is_storage_low
from fusee.log.device import NoSpace
from fusee.store.stores import StoreFiles
from tests.support.devices import open_device

pytestmark = [
    pytest.mark.real,
    pytest.mark.skipif(
        sys.platform != "linux" or os.geteuid() != 0, reason="mounting needs root on Linux"
    ),
]


@pytest.fixture
def mounted(tmp_path):
    """Mount a file system below tmp_path, and unmount it afterwards."""
    places = []

    def mount(fs_type, options):
        place = tmp_path / f"mounted-{len(places)}"
        place.mkdir()
        command = ["mount", "-t", fs_type, "-o", options, "fusee-test", str(place)]
        done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=30)
        if done.returncode != 0:
            pytest.skip(f"cannot mount {fs_type} here: {done.stderr.strip()}")
        places.append(place)
        return place

    yield mount
    for place in reversed(places):
        subprocess.run(["umount", str(place)], check=True, timeout=30)


@pytest.mark.parametrize("method", candidate_methods())
def test_a_file_that_finds_no_space_leaves_nothing_and_ends_nothing(mounted, method):
    place = mounted("tmpfs", "size=64k")
    device = FileDevice(place, method, 0)
    device.create("a", [bytes(4096)])
    before = device.free_bytes()
    with pytest.raises(NoSpace, match="creating the file failed: No space left") as full:
        device.create("b", [bytes(4096)] * 32)
    assert full.value.errno == errno.ENOSPC
    assert device.free_bytes() == before
    assert sorted(os.listdir(place)) == ["a"]
    device.write("a", 0, b"a" * 4096)
    assert device.read("a", 0, 4096) == b"a" * 4096
    device.close()


def test_a_file_system_is_nearly_full_before_its_last_inode_is_used(mounted):
    place = mounted("tmpfs", "size=1g,nr_inodes=40")
    device = FileDevice(place, candidate_methods()[-1], 0)
    assert not is_storage_low(device)

    for number in range(30):
        (place / str(number)).touch()

    assert is_storage_low(device)
    device.close()


def test_a_file_system_without_a_size_is_not_full(mounted):
    place = mounted("tmpfs", "size=0")
    assert os.statvfs(place).f_bavail == 0
    device = FileDevice(place, candidate_methods()[0], 0)
    assert not is_storage_low(device)
    device.close()
    assert StoreFiles(place).free_bytes() > STORAGE_RESERVE_BYTES


def test_growing_a_file_on_a_full_disk_is_an_error(mounted):
    place = mounted("tmpfs", "size=64k")
    device = FileDevice(place, candidate_methods()[0], 0)
    device.create("a", [bytes(4096)])
    with pytest.raises(OSError, match=r"No space left|gave no error"):
        device.write("a", 4096, bytes(32 * 4096))
    device.close()


def test_a_disk_too_full_to_be_measured_is_refused_with_what_to_do(mounted):
    place = mounted("tmpfs", "size=16k")
    with pytest.raises(DirectoryRefused, match=r"No space left.*free some space"):
        calibrate(place)
    with pytest.raises(DirectoryRefused, match=r"No space left.*free some space"):
        check_disk(place)
    assert os.listdir(place) == []


def test_a_disk_that_has_become_full_is_as_slow_as_it_was_before(mounted):
    place = mounted("tmpfs", "size=1m")
    slow = msgspec.structs.replace(calibrate(place), flush_ns=5_000_000, measurements=1)
    (place / CALIBRATION_FILE).write_bytes(encode(slow))
    (place / "filling").write_bytes(bytes(900_000))

    assert calibrate(place).flush_ns == 5_000_000


def test_a_disk_too_full_to_name_the_holder_of_a_lock_is_locked_and_released_all_the_same(mounted):
    place = mounted("tmpfs", "size=8k")
    (place / "filling").write_bytes(bytes(8192))

    directory = Directory.acquire(place)

    assert directory.is_held
    assert (place / "lock").read_bytes() == b""
    directory.release()
    Directory.acquire(place).release()


def test_a_read_only_file_system_is_refused_with_what_to_do(mounted):
    place = mounted("tmpfs", "ro")
    with pytest.raises(DirectoryRefused, match="read-only file system; use another"):
        Directory.acquire(place / "new")
    with pytest.raises(DirectoryRefused, match="not writable"):
        check_disk(place)


@pytest.mark.parametrize("below", ["disk", "memory"])
def test_a_stacked_file_system_as_in_containers_works(mounted, tmp_path, below):
    base = tmp_path / "below" if below == "disk" else mounted("tmpfs", "size=8m")
    for name in ("lower", "upper", "work"):
        (base / name).mkdir(parents=True)
    options = f"lowerdir={base}/lower,upperdir={base}/upper,workdir={base}/work"
    place = mounted("overlay", options)
    directory = Directory.acquire(place)
    device = open_device(place)
    device.create("a", [bytes(8192)])
    device.write("a", 4096, b"o" * 4096)
    assert device.read("a", 0, 8192) == bytes(4096) + b"o" * 4096
    device.close()
    directory.release()
    text = render(check_disk(place, writes=20))
    assert "overlay on fusee-test  unknown disk" in text
    assert "power-loss protection reported: unknown" in text


@pytest.mark.parametrize(
    ("fs_type", "extra", "words"),
    [
        ("tmpfs", "size=64m", "gone when the machine stops"),
        ("overlay", "volatile", "ignores flushes"),
        ("overlay", "rw", None),
    ],
)
def test_a_mount_that_keeps_nothing_is_named_at_open_and_by_the_check(
    mounted, tmp_path, caplog, fs_type, extra, words
):
    options = [extra]
    for layer in ("lower", "upper", "work") if fs_type == "overlay" else ():
        (tmp_path / layer).mkdir()
        options.append(f"{layer}dir={tmp_path / layer}")
    place = mounted(fs_type, ",".join(options))

    Directory.acquire(place).release()
    report = check_disk(place, writes=20)

    if words is None:
        assert (caplog.messages, report.warning) == ([], None)
    else:
        assert caplog.messages == [f"{report.warning} [volatile-directory]"]
        assert report.warning.startswith(f"{place} is on {fs_type}")
        assert words in render(report)
