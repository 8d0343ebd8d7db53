"""Decide whether what blocks a replica's loop counts as a hang of its application (PG-6).

A debugger never counts. A step counts only if the user has set `hang_timeout`, because a handover
would run it a second time although it may still finish.
"""

import threading
from typing import Protocol
lazy import asyncio

from fusee.executor.attempt import Attempt
from fusee.runtime.blocker import find_blocker
from fusee.runtime.loop_sampler import is_debugged
lazy from fusee.engine.turns.turn_monitor import TurnMonitor
lazy from fusee.executor.runner import StepRunner


class HangCause(Protocol):
    """Inspects a blocked application from another thread."""

    def find(self, *, counts_steps: bool) -> str:
        """Return what blocks the application, or "" if that does not count as a hang."""
        ...


class PythonHangCause:
    """The `HangCause` of an application in this process. Create it on its loop's thread."""

    def __init__(
        self, watch: TurnMonitor, runner: StepRunner, loop: asyncio.AbstractEventLoop
    ) -> None:
        self._watch = watch
        self._runner = runner
        self._loop = loop
        self._owner = threading.get_ident()

    def find(self, *, counts_steps: bool) -> str:
        """See `HangCause.find`."""
        if is_debugged(self._owner):
            return ""
        blocker = find_blocker(self._watch, self._runner, self._loop, self._owner)
        return blocker.text if counts_steps or not isinstance(blocker.work, Attempt) else ""
