"""The device of a directory, as an engine opens it."""

from __future__ import annotations

from pathlib import Path

from fusee.io.disk.calibration import calibrate
from fusee.io.disk.file_device import FileDevice


def open_device(directory: Path) -> FileDevice:
    calibration = calibrate(directory)
    return FileDevice(directory, calibration.method, calibration.flush_ns)
