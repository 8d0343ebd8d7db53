"""Programs run in processes of their own."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parent.parent.parent


def command(module: str, *arguments: str) -> list[str]:
    return [sys.executable, "-W", "error", "-m", module, *arguments]


def environment(**variables: str) -> dict[str, str]:
    """Return a child's environment. It keeps the inherited path, which carries `--loop`."""
    path = os.pathsep.join(filter(None, [str(ROOT), os.environ.get("PYTHONPATH")]))
    return {**os.environ, "PYTHONPATH": path, **variables}


def run(module: str, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run a module to its end."""
    return subprocess.run(
        command(module, *arguments),
        env=environment(**variables),
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )


def begin(module: str, *arguments: str, **variables: str) -> subprocess.Popen[str]:
    """Begin a module and return its process."""
    return subprocess.Popen(
        command(module, *arguments),
        env=environment(**variables),
        cwd=ROOT,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def print_line(*words: object) -> None:
    """In a child, print a line with one write, so that neither a thread nor a kill can split it.

    With PYTHONUNBUFFERED, `print` writes each word by itself.
    """
    print(" ".join(map(str, words)) + "\n", end="", flush=True)
