"""The package as it was released, taken from git, for tests that run it beside the current one."""

from __future__ import annotations

import io
import os
import subprocess
import tarfile
from pathlib import Path

ROOT = Path(__file__).parents[2]
PREVIOUS_RELEASE = "52e3cb36"
"""Its format level is `OLDEST_LEVEL`. Tests run no older release, but read their stored data."""


def unpack_release(directory: Path, commit: str = PREVIOUS_RELEASE, *more: str) -> Path:
    """Put the `fusee` package of a commit, and more of its paths, into a directory; return that."""
    archive = subprocess.run(
        ["git", "-C", ROOT, "archive", commit, "fusee", *more], capture_output=True, check=False
    )
    assert archive.returncode == 0, (
        f"this test needs commit {commit}; in a shallow clone, run `git fetch --unshallow`:"
        f" {archive.stderr.decode()}"
    )
    with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as package:
        package.extractall(directory, filter="data")
    return directory


def release_environment(unpacked: Path) -> dict[str, str]:
    """Return an environment in which `import fusee` finds the release, and the rest is current.

    `PYTHONSAFEPATH` keeps the working directory, which may be the checkout, off the path.
    """
    return {
        **os.environ,
        "PYTHONPATH": os.pathsep.join([str(unpacked), str(ROOT)]),
        "PYTHONSAFEPATH": "1",
    }
