"""Small C libraries that a measured process loads with LD_PRELOAD.

SQLite calls the C library directly, so Python code can neither count nor delay its writes.
"""

from __future__ import annotations

import subprocess
from pathlib import Path

from bench.deployment import BenchmarkError


def preloading(name: str, place: Path) -> dict[str, str]:
    """Compile a library into a directory, and return the environment variable that loads it."""
    source, library = Path(__file__).with_name(f"{name}.c"), place.resolve() / f"{name}.so"
    if not library.exists():
        command = ["cc", "-O2", "-shared", "-fPIC", "-o", library, source, "-ldl"]
        try:
            subprocess.run(command, check=True)
        except (OSError, subprocess.CalledProcessError) as error:
            raise BenchmarkError(f"this row needs a C compiler named `cc`: {error}") from error
    return {"LD_PRELOAD": str(library)}
