"""`python -m bundle.lock` pins the newest libraries that the bundle may use."""

from __future__ import annotations

import sys
import tempfile
from pathlib import Path

from bundle import conda, wheels
from bundle.target import BUILDER
from bundle.tools import BuildFailed, require_tools

_HEADING = "# `make lock-bundle` writes this file."


def renew() -> None:
    """Write all lock files, or none."""
    require_tools(["micromamba"])
    with tempfile.TemporaryDirectory() as scratch:
        environments = {
            one: conda.Environment(Path(scratch), one)
            for one in (*conda.PYTHONS.values(), conda.TOOLCHAIN)
        }
        locks = {one.lock: environment.pins() for one, environment in environments.items()}
        locks[wheels.LOCK] = wheels.resolve(environments[conda.PYTHONS[BUILDER]].python)
    for path, pins in locks.items():
        path.write_text("\n".join([_HEADING, *sorted(pins), ""]))


if __name__ == "__main__":
    try:
        renew()
    except BuildFailed as error:
        sys.exit(f"cannot renew the lock files: {error}")
