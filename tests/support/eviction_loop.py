"""An event loop on which an engine keeps no code in memory: after each turn it is replayed.

An engine runs on the loop it is given. This one lets it take one turn at a time, and then takes
out of memory whose turn recorded something, with steps in flight and all. So whatever a test
claims of a workflow is claimed of its replay too, after every operation.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from fusee.runtime.pump import Pump
from tests.support.aio import LoopAhead

if TYPE_CHECKING:
    from collections.abc import Callable
    from contextvars import Context


class ForgettingLoop(LoopAhead):
    """asyncio's own loop, but for the engines on it."""

    def __init__(self) -> None:
        super().__init__()
        self._seen: WeakKeyDictionary[Pump, dict[str, int]] = WeakKeyDictionary()
        """By engine and run, how many groups it had when it was out of memory, or came back."""

    def call_soon(
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        handle = super().call_soon(callback, *args, context=context)
        pump = getattr(callback, "__self__", None)
        if isinstance(pump, Pump):
            pump.turns_max = 1
            # As the engine's own work: an eviction records what has arrived, and may die there.
            super().call_soon(pump.guarded, partial(self._evict, pump))
        return handle

    def _evict(self, pump: Pump) -> None:
        core, seen = pump._core, self._seen.setdefault(pump, {})
        if core.draining:
            return
        for run in core.table.open_runs():
            if run.program is not None and run.program.machine.history is None:
                if seen.get(run.key) == len(run.groups):
                    continue
                core.reload(run)
            seen[run.key] = len(run.groups)
