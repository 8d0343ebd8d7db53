"""An event loop on which an engine evicts and replays each run after every turn.

The loop lets the engine take one turn at a time, and then evicts each run that recorded something,
even with steps in flight. Every test of a workflow thus also tests its replay after each operation.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from fusee.engine.runs.lifecycle import reload
from fusee.runtime.pump import Pump
from tests.support.aio import LoopAhead

if TYPE_CHECKING:
    from collections.abc import Callable
    from contextvars import Context


class EvictionLoop(LoopAhead):
    """asyncio's loop, which also evicts the runs of its engines."""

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
                reload(core, run)
            seen[run.key] = len(run.groups)
