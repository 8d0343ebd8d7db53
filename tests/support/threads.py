"""Find the threads that a test started, ignoring those of earlier tests."""

from __future__ import annotations

import threading


class NewThreads:
    """The live threads that were started after this object was created."""

    def __init__(self) -> None:
        self._before = set(threading.enumerate())

    def __call__(self) -> list[threading.Thread]:
        return [thread for thread in threading.enumerate() if thread not in self._before]
