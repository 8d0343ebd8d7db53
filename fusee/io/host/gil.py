"""Share the interpreter lock (GIL) between an event loop and other threads.

CPython lets a busy thread keep the GIL for 5 ms, which is far longer than a commit should take.
`SwitchInterval` shortens that for the whole process.
"""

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


SWITCH_INTERVAL = SwitchInterval()
"""The only instance, because the interval is a setting of the whole interpreter."""
