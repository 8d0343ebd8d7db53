"""The package as it was released, taken from git, for tests that run it beside the current one."""

from __future__ import annotations

import io
import os
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
RELEASE = "1aa9035"
"""The commit of format level 1."""
SERVER_RELEASE = "ae4dc75d"
"""The release of format level 4, which is the first with server mode."""
TYPESCRIPT_RELEASE = "37b37ff3"
"""The release of format level 5, which is the first with the TypeScript SDK."""
FIVE_LANGUAGES_RELEASE = "dbf1cead"
"""The release of format level 6, which is the first with the SDKs for Go, Java and Rust."""
PYTHON_315_RELEASE = "52e3cb36"
"""The release of format level 8, which is the first that needs Python 3.15."""
RELEASES = {
    RELEASE: 1,
    SERVER_RELEASE: 4,
    TYPESCRIPT_RELEASE: 5,
    FIVE_LANGUAGES_RELEASE: 6,
    "dc66346a": 7,
    PYTHON_315_RELEASE: 8,
}
"""The commit and the format level of each release, the oldest first. Append each new release."""
PREVIOUS_RELEASE = list(RELEASES)[-1]


def releases_since(first: str) -> list[str]:
    """Return the commit of a release, and those of all later ones."""
    commits = list(RELEASES)
    return commits[commits.index(first) :]


def unpack_release(directory: Path, commit: str = RELEASE, *more: str) -> Path:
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


def old_python() -> Path:
    """Return the Python 3.13 of `.ci/old-python`. Without it, skip the test, or in CI fail it."""
    python = ROOT / ".venv-releases/bin/python"
    if not python.exists():
        report = pytest.fail if os.environ.get("CI_NEEDS_ALL_TOOLS") else pytest.skip
        report("this test needs Python 3.13: run `make old-python`")
    return python


def old_python_environment(directory: Path, commit: str = RELEASE) -> dict[str, str]:
    """Unpack a release, and return its environment, for which `python_of` is its Python."""
    environment = release_environment(unpack_release(directory, commit))
    if commit in releases_since(PYTHON_315_RELEASE):
        return environment
    return {**environment, "RELEASE_PYTHON": str(old_python())}


def python_of(environment: dict[str, str] | None) -> str:
    """Return the Python that runs the programs of an environment."""
    return (environment or {}).get("RELEASE_PYTHON", sys.executable)
