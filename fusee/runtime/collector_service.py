"""Make young garbage collections rarer while an engine is open, if the application has no setting.

Each step in flight keeps a dozen objects, and its values keep many more. Python starts a collection
whenever their number has grown by 2,000, and then scans all of them, although none is garbage.
"""

import gc
import threading
from typing import Final

from fusee.runtime.service import Service

PYTHON_THRESHOLDS: Final = (2_000, 10, 10)
THRESHOLDS: Final = (10_000, 1, 10)
"""With the low second threshold, the older generations are collected about as often as before."""

_lock: Final = threading.RLock()
"""Engines may open and close on different threads."""
_open: Final[set[Service]] = set()
"""The services of the open engines, while the thresholds are Fusee's."""


class CollectorService(Service):
    """Replaces Python's default thresholds, and restores them when the last engine closes."""

    def start(self) -> None:
        with _lock:
            if not _open and gc.get_threshold() != PYTHON_THRESHOLDS:
                return
            if not _open:
                gc.set_threshold(*THRESHOLDS)
            _open.add(self)

    def close(self) -> None:
        with _lock:
            if _open == {self} and gc.get_threshold() == THRESHOLDS:
                gc.set_threshold(*PYTHON_THRESHOLDS)
            _open.discard(self)
