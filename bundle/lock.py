"""`python -m bundle.lock` pins the newest libraries that the bundle may use."""

from __future__ import annotations

import sys
import tempfile
from pathlib import Path

from bundle import conda, wheels
from bundle.tools import BuildFailed, require_tools

_HEADING = "# `make lock-bundle` writes this file."


def renew() -> None:
    """Write both lock files, or neither."""
    require_tools(["micromamba"])
    with tempfile.TemporaryDirectory() as scratch:
        environment = conda.Environment(Path(scratch, "conda"), conda.REQUIREMENTS)
        locks = {conda.LOCK: environment.pins(), wheels.LOCK: wheels.resolve(environment.python)}
    for path, pins in locks.items():
        path.write_text("\n".join([_HEADING, *sorted(pins), ""]))


if __name__ == "__main__":
    try:
        renew()
    except BuildFailed as error:
        sys.exit(f"cannot renew the lock files: {error}")
