"""Runs the programs that a build needs."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

ROOT = Path(__file__).resolve().parent.parent
LOCKS = ROOT / "bundle/locks"
REQUIRED = ("micromamba", "cc", "strip", "readelf", "npm", "cargo")


class BuildFailed(Exception):
    """The bundle cannot be built. The message says why."""


def require_tools(names: Iterable[str] = REQUIRED) -> None:
    """Raise `BuildFailed` if a program is missing, before the build has spent any time."""
    if missing := [name for name in names if shutil.which(name) is None]:
        raise BuildFailed(f"install {', '.join(missing)}; the build looks on the PATH")


def require_commit() -> None:
    """Raise `BuildFailed` if the clone differs from its commit."""
    if changes := run("git", "status", "--short", cwd=ROOT):
        raise BuildFailed(f"commit or remove these changes:\n{changes.rstrip()}")


def run(*command: str | Path, cwd: Path | None = None, **variables: str) -> str:
    """Return a command's output. The command does not see the builder's PYTHON* variables."""
    inherited = {name: text for name, text in os.environ.items() if not name.startswith("PYTHON")}
    done = subprocess.run(
        command, cwd=cwd, env=inherited | variables, capture_output=True, text=True, check=False
    )
    if done.returncode != 0:
        name = Path(command[0]).name
        raise BuildFailed(f"{name} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout
