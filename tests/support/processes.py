"""Scripts in processes of their own, with our code on their path and all pipes open."""

from __future__ import annotations

import subprocess
import sys
import textwrap
from typing import Any

from tests.support.children import environment


def start_python(script: str, *arguments: Any) -> subprocess.Popen[str]:
    """Start a script. Use it as a context manager: leaving it waits for the process."""
    return subprocess.Popen(
        [sys.executable, "-c", textwrap.dedent(script), *map(str, arguments)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env=environment(),
    )
