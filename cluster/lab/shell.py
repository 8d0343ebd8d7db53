"""Run the programs that the lab is made of."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Callable


class DemoFailed(Exception):
    """The demo cannot run here, or one of its checks does not hold."""


def run(*command: object, timeout_s: float = 900) -> str:
    """Return the output of a command. Raises `DemoFailed` if it fails."""
    words = [str(word) for word in command]
    done = subprocess.run(
        words,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=timeout_s,
        check=False,
    )
    if done.returncode:
        raise DemoFailed(f"`{' '.join(words)}` failed:\n{done.stdout}{done.stderr}")
    return done.stdout.strip()


def require(condition: object, problem: str) -> None:
    """Fail the demo unless a condition holds."""
    if not condition:
        raise DemoFailed(problem)


def wait_until(condition: Callable[[], object], what: str, timeout_s: float = 120) -> None:
    """Poll a condition. One that raises `DemoFailed` or `OSError` does not hold yet."""
    deadline, last_error = time.monotonic() + timeout_s, ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except (DemoFailed, OSError) as error:
            last_error = f": {error}"
        time.sleep(0.3)
    raise DemoFailed(f"waited {timeout_s:.0f} s in vain until {what}{last_error}")
