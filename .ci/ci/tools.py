"""Find the versions of the programs and environments with which a stage runs."""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

from ci import ROOT

if TYPE_CHECKING:
    from ci.stage import Stage

PROGRAMS = {
    "system": "uname -srm && id -u && make --version && git --version",
    "cc": "cc --version",
    "chromium": "chromium --version || chromium-browser --version || google-chrome --version",
    "curl": "curl --version",
    "go": "go version",
    "java": "java -version 2>&1",
    "maven": "mvn --version",
    "micromamba": "micromamba --version",
    "nginx": "PATH=$PATH:.venv-nginx/usr/sbin nginx -v 2>&1",
    "node": "node --version && npm --version",
    "openssl": "openssl version",
    "root": "unshare --net true",
    "rust": "rustc --version && cargo --version && cargo clippy --version && cargo fmt --version",
    "strace": '[ "$(uname)" != Linux ] || strace --version',
    # A stage installs these if the machine lacks them, so their commands never fail.
    "actionlint": "actionlint --version; true",
    "helm": "helm version; true",
    "postgresql": "/usr/lib/postgresql/*/bin/postgres --version; pgbouncer --version; true",
    "prometheus": "prometheus --version; promtool --version; true",
    "s3": "minio --version; true",
}
"""The command that prints each program's version. If it fails, the program is missing."""

COMMON = "system .venv .venv/optimized"
"""The tools of every stage."""

VARIABLES = (
    *("ARGS", "CONFORMANCE_ONE_KILL", "MODELS", "POSTGRESQL_FROM", "PYTEST_ADDOPTS", "PYTHON"),
    "PYTHONPATH",
)
"""The variables of the environment that change what a stage checks."""

_PACKAGES = ("lib/*/site-packages/*-info", "site-packages/*-info", "conda-meta/*.json", "*.deb")
_PYTHON = "import sqlite3, sys; print(sys.version, sqlite3.sqlite_version)"


class MissingTool(Exception):
    """A stage needs a program that this machine lacks. The message is the program's name."""


def find_versions(stage: Stage) -> list[str]:
    """Return a text for each tool and variable of a stage, which changes with its version."""
    names = f"{COMMON} {stage.tools}".split()
    versions = [_list_folders(name) if is_folder(name) else _ask(name) for name in names]
    return versions + [os.environ.get(name, "") for name in VARIABLES]


def is_folder(tool: str) -> bool:
    """Return whether a stage's tool is a folder into which it installs packages."""
    return tool.startswith(".venv")


def _ask(name: str) -> str:
    done = _run("sh", "-c", PROGRAMS[name])
    if done.returncode:
        raise MissingTool(name)
    return done.stdout


def _list_folders(pattern: str) -> str:
    lines: list[str] = []
    for folder in sorted(ROOT.glob(pattern)):
        lines += sorted(path.name for glob in _PACKAGES for path in folder.glob(glob))
        if (python := folder / "bin/python").exists():
            lines.append(_run(str(python), "-c", _PYTHON).stdout)
    return "\n".join(lines)


def _run(*command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command, cwd=ROOT, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
