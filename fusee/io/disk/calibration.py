"""Measure which write method is fastest on a disk, and cache the result in the directory.

The result affects only speed, because every candidate method is durable. The disk is measured again
when the directory's disk, file system or kernel changes, and whenever calibration.json is not
exactly what this version would write.

A busy machine can make a fast disk look slow (4 ms instead of 90 us has been seen), but never a
slow disk fast. So a slow result is measured again at the next opens, up to three measurements in
all, and the fastest is kept.
"""

import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec import Struct

from fusee.base.checksum import hash128
from fusee.base.errors import DirectoryRefused
from fusee.base.logging import logger
from fusee.io.disk.durable_files import create_file
from fusee.io.disk.mounts import find_mount
from fusee.io.disk.submit_mode import FLUSH_NS_INLINE_MAX
from fusee.io.disk.write_methods import Method, candidate_methods
from fusee.io.measure import Timing, measure_methods, remove_abandoned, scratch_directory

CALIBRATION_FILE = "calibration.json"
FORMAT = 1
_WRITES = 48
"""The writes of each method. Only their median is used, and it settles after a few dozen."""
_BUDGET_NS = 120_000_000
_MEASUREMENTS_MAX = 3
_FILE_BYTES_MAX = 64 * 1024
# Another method replaces the preferred one only if it takes less than this fraction of its time. A
# smaller difference is noise, and O_DIRECT fails more gracefully: after a failed buffered flush,
# the same process cannot open the directory again.
_WORTH_CHANGING = 0.8

_logger = logger("fusee.io")


class DiskIdentity(Struct, frozen=True, forbid_unknown_fields=True):
    """The disk, file system and kernel of a measurement. If one changes, the result is stale."""

    kernel: str
    fs_type: str
    source: str
    device: str
    fs_id: int


class Calibration(Struct, frozen=True, forbid_unknown_fields=True):
    """The write method to use, and how long one durable 4 KiB write takes with it."""

    format: int
    method: Method
    flush_ns: int
    identity: DiskIdentity
    timings: tuple[Timing, ...]
    measurements: int
    check: str
    """blake2b-128 over the file with this field empty."""


def calibrate(directory: Path) -> Calibration:
    """Return the cached calibration of a directory's disk, or measure the disk and cache it.

    First removes the scratch files of any killed measurement, including `fusee disk-check`.
    """
    remembered: Calibration | str = ""
    try:
        for name in remove_abandoned(directory):
            _logger.info(
                "%s: removed %s, left over from an interrupted disk measurement", directory, name
            )
        identity = identify_disk(directory)
        remembered = recall(directory, identity)
        if isinstance(remembered, Calibration):
            if not is_doubtful(remembered):
                return remembered
            calibration = faster(remembered, _measure(directory, identity))
            why = "the previous result was slow"
        else:
            calibration = _measure(directory, identity)
            why = remembered
    except OSError as error:
        if isinstance(remembered, Calibration):
            # The cached result still works, for example on a disk that is now full.
            return remembered
        raise DirectoryRefused(
            f"{directory}: measuring the disk failed ({error.strerror}); free some space or"
            " repair the disk, and open it again"
        ) from error
    with suppress(OSError):  # If this fails, the next open measures again.
        _remember(directory, calibration)
    _logger.info(
        "%s: %s, flush p50 %.1f us; measured because %s",
        directory,
        calibration.method.label,
        calibration.flush_ns / 1000,
        why,
    )
    return calibration


def recall(directory: Path, identity: DiskIdentity) -> Calibration | str:
    """Return the cached calibration, or the reason why there is no usable one."""
    try:
        with (directory / CALIBRATION_FILE).open("rb") as file:
            data = file.read(_FILE_BYTES_MAX)
    except FileNotFoundError:
        return "the directory has no saved measurement"
    except OSError as error:  # For example, root owns it because an engine once ran with sudo.
        return f"{CALIBRATION_FILE} cannot be read ({error.strerror})"
    try:
        calibration = msgspec.json.decode(data, type=Calibration)
    except msgspec.DecodeError, UnicodeDecodeError:
        return f"{CALIBRATION_FILE} is damaged or from another version"
    if calibration.format != FORMAT or encode(calibration) != data:
        return f"{CALIBRATION_FILE} is damaged or from another version"
    if calibration.identity != identity:
        return "the directory has moved to another disk, or the kernel has changed"
    if calibration.method not in candidate_methods():
        return f"the write method {calibration.method} is not available on this system"
    return calibration


def is_doubtful(calibration: Calibration) -> bool:
    """Return whether a result is slow, perhaps due to other load, and may be measured again."""
    is_slow = calibration.flush_ns > FLUSH_NS_INLINE_MAX
    return is_slow and calibration.measurements < _MEASUREMENTS_MAX


def faster(old: Calibration, new: Calibration) -> Calibration:
    """Return the faster of two results for one disk, with their measurement counts added."""
    best = new if new.flush_ns < old.flush_ns else old
    return msgspec.structs.replace(best, measurements=old.measurements + new.measurements)


def encode(calibration: Calibration) -> bytes:
    """Return the bytes of calibration.json, with the check filled in."""
    unchecked = msgspec.structs.replace(calibration, check="")
    check = hash128(msgspec.json.encode(unchecked)).hex()
    data = msgspec.json.encode(msgspec.structs.replace(calibration, check=check))
    return msgspec.json.format(data, indent=2) + b"\n"


def choose(timings: Sequence[Timing]) -> Timing | None:
    """Choose a method from timings in order of preference. Return None if no method works."""
    usable = [timing for timing in timings if not timing.error]
    if not usable:
        return None
    fastest = min(usable, key=lambda timing: timing.p50_ns)
    preferred = usable[0]
    return fastest if fastest.p50_ns < preferred.p50_ns * _WORTH_CHANGING else preferred


def identify_disk(directory: Path) -> DiskIdentity:
    """Return the identity of the disk, file system and kernel under a directory."""
    mount = find_mount(directory)
    device = os.stat(directory).st_dev
    return DiskIdentity(
        kernel=" ".join(os.uname()[i] for i in (0, 2)),
        fs_type=mount.fs_type,
        source=mount.source,
        device=f"{os.major(device)}:{os.minor(device)}",
        fs_id=os.statvfs(directory).f_fsid,
    )


def refuse_disk(directory: Path, timings: Sequence[Timing]) -> DirectoryRefused:
    """Return the error for a file system on which no durable write method works."""
    if not timings:
        return DirectoryRefused(f"opening a directory is not supported on {sys.platform}")
    reasons = "; ".join(f"{timing.method.label}: {timing.error}" for timing in timings)
    return DirectoryRefused(
        f"{directory}: no durable write method works on this file system ({reasons}); use a"
        " directory on a local disk"
    )


def _measure(directory: Path, identity: DiskIdentity) -> Calibration:
    with scratch_directory(directory) as scratch:
        timings = measure_methods(
            scratch, candidate_methods(), writes=_WRITES, budget_ns=_BUDGET_NS
        )
    chosen = choose(timings)
    if chosen is None:
        raise refuse_disk(directory, timings)
    return Calibration(FORMAT, chosen.method, chosen.p50_ns, identity, tuple(timings), 1, "")


def _remember(directory: Path, calibration: Calibration) -> None:
    dir_fd = os.open(directory, os.O_RDONLY)
    try:
        create_file(dir_fd, CALIBRATION_FILE, [encode(calibration)])
    finally:
        os.close(dir_fd)
