"""Small C libraries that count or delay I/O. A measured process loads one with LD_PRELOAD.

SQLite calls the C library directly, so Python code can neither count nor delay its writes.
"""

from __future__ import annotations

import subprocess
from pathlib import Path

from bench.harness.deployment import BenchmarkError


def preloading(name: str, place: Path) -> dict[str, str]:
    """Compile a library into a directory, and return the environment variable that loads it."""
    return {"LD_PRELOAD": compiled(name, place)}


def compiled(name: str, place: Path) -> str:
    """Compile a library into a directory, and return its path."""
    source, library = Path(__file__).with_name(f"{name}.c"), place.resolve() / f"{name}.so"
    if not library.exists():
        command = ["cc", "-std=c23", "-O2", "-shared", "-fPIC", "-o", library, source, "-ldl"]
        try:
            subprocess.run(command, check=True)
        except (OSError, subprocess.CalledProcessError) as error:
            raise BenchmarkError(
                f"this row needs a compiler for C23 named `cc`: {error}"
            ) from error
    return str(library)
