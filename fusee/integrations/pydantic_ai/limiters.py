"""An agent's `max_concurrency`, and a `max_tool_concurrency` that runs share.

Workflow code cannot wait for another workflow: it has its own loop, and a replay would not wait the
same way. Each workflow therefore gets its own copy of a limiter, for the runs within it. The steps
of all workflows share one more copy, on the engine's loop: the original may serve another thread.
Agent runs outside workflows use the original, so they have slots of their own.
"""

# pyright: reportPrivateUsage=false

import asyncio
from collections.abc import AsyncGenerator, Hashable
from contextlib import asynccontextmanager
from typing import Any
from weakref import WeakValueDictionary, ref

from pydantic_ai import AbstractConcurrencyLimiter, ConcurrencyLimiter
from pydantic_ai.exceptions import ConcurrencyLimitExceeded

import fusee
from fusee.integrations.pydantic_ai.workflow import predates_patch

OF_RUNS, OF_TOOLS = "_concurrency_limiter", "_max_tool_concurrency"
"""The attributes in which an `Agent` keeps its limiters."""
_FULL_QUEUE_PAUSE_SECONDS = 0.1
_COPIES: WeakValueDictionary[Hashable, ConcurrencyLimiter] = WeakValueDictionary()
_SLOTS: WeakValueDictionary[Hashable, Slot] = WeakValueDictionary()


def _copy_for_loop(limiter: ConcurrencyLimiter) -> ConcurrencyLimiter:
    new = ConcurrencyLimiter(limiter.max_running, max_queued=limiter._max_queued, name=limiter.name)
    return _COPIES.setdefault((ref(asyncio.get_running_loop()), id(limiter)), new)


def limiter_property(attribute: str) -> property:
    """Return a property of an agent that gives workflow code its own copy of a limiter."""

    def get(agent: object) -> Any:
        limiter, ctx = vars(agent)[attribute], fusee.current_context()
        if ctx is None or not _is_for_steps(limiter):
            return limiter
        return _copy_for_loop(limiter) if isinstance(limiter, ConcurrencyLimiter) else None

    def assign(agent: object, limiter: object) -> None:
        vars(agent)[attribute] = limiter

    return property(get, assign)


def _is_for_steps(limiter: object) -> bool:
    """A limiter of another class has no copy, and has decided the order of an unpatched run."""
    is_limiter = isinstance(limiter, AbstractConcurrencyLimiter)
    return is_limiter and (isinstance(limiter, ConcurrencyLimiter) or not predates_patch())


class Slot:
    """One slot of a limiter, which its owner has while any of the owner's steps is running."""

    def __init__(self, limiter: AbstractConcurrencyLimiter, source: str) -> None:
        self._limiter, self._source = limiter, source
        self._steps = 0
        self._acquiring = asyncio.Lock()

    @asynccontextmanager
    async def held(self, *, may_refuse: bool) -> AsyncGenerator[None]:
        """Hold the slot in a step. A full queue must not end a run that has begun its work."""
        limiter = self._limiter
        if type(limiter) is ConcurrencyLimiter:
            limiter = _copy_for_loop(limiter)
        async with self._acquiring:
            while not self._steps:
                try:
                    await limiter.acquire(self._source)
                    break
                except ConcurrencyLimitExceeded:
                    if may_refuse:
                        raise
                    await asyncio.sleep(_FULL_QUEUE_PAUSE_SECONDS)
            self._steps += 1
        try:
            yield
        finally:
            self._steps -= 1
            if not self._steps:
                limiter.release()


def slot_of(agent: object, attribute: str, owner: Hashable, source: str) -> Slot | None:
    """Return the slot of a run or of a call, if the agent has that limiter."""
    limiter: Any = getattr(agent, "__dict__", {}).get(attribute)
    if not _is_for_steps(limiter):
        return None
    return _SLOTS.setdefault(
        (ref(asyncio.get_running_loop()), id(limiter), owner), Slot(limiter, source)
    )
