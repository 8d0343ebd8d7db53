"""How long a thread may keep the GIL while others want it: one setting for the whole process.

CPython lets a busy thread go on for 5 ms. A node's thread needs the GIL for some 50 us a
message, several times a commit, so beside an application that computes each commit would cost
15 ms and more. The setting belongs to the process: it is counted over all who want it, and put
back when the last of them ends.
"""

from __future__ import annotations

import sys
from threading import Lock

SHORT_S = 0.0005


class SwitchInterval:
    """Keeps the process's thread switch interval at 0.5 ms or less while it has holders.

    A node's thread needs the GIL for about 50 us per message, several times per commit. With the
    default interval and a CPU-bound application, each commit would take 15 ms or more.
    """

    def __init__(self) -> None:
        self._lock = Lock()
        self._holders = 0
        self._before_s = 0.0

    def hold(self) -> None:
        """Shorten the interval until the matching `release`."""
        with self._lock:
            if self._holders == 0:
                self._before_s = sys.getswitchinterval()
                sys.setswitchinterval(min(SHORT_S, self._before_s))
            self._holders += 1

    def release(self) -> None:
        """Restore the interval after the last holder, unless the application has changed it."""
        with self._lock:
            assert self._holders > 0, "released more often than held"
            self._holders -= 1
            is_ours = sys.getswitchinterval() == min(SHORT_S, self._before_s)
            if self._holders == 0 and is_ours:
                sys.setswitchinterval(self._before_s)


SHORT_SWITCHES = SwitchInterval()
"""The only instance, because the interval is a setting of the whole interpreter."""
