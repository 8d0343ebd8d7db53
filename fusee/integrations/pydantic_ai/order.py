"""The order in which parallel runs of agents call their steps.

A replay assigns answers by position. Pydantic AI yields to the loop many times before a step, and
how often depends on the agent's toolsets and on its own version. A run therefore waits until the
loop is idle, and the run that began first goes first.
"""

import bisect
import itertools
from contextvars import ContextVar

from fusee.integrations.pydantic_ai.workflow import predates_patch, workflow_context

_RANK: ContextVar[tuple[int, ...]] = ContextVar("fusee_agent_rank", default=())
"""The number of the current run, after those of the runs that led to it."""
_ANCESTORS_MAX = 64
_NUMBERS = itertools.count()
"""Only the order of the numbers matters, and within a workflow each replay has the same."""
_WAITING: dict[int, list[tuple[tuple[int, ...], int]]] = {}
"""The sorted ranks and arrivals of the calls that wait, by the `id` of their workflow's context."""


def rank_run() -> None:
    """Give the run that begins in this task its place. Call this before its first await."""
    if not predates_patch():
        _RANK.set((*_RANK.get()[:_ANCESTORS_MAX], next(_NUMBERS)))


async def wait_in_order() -> None:
    """Return when no other code can run, and no call of an earlier run waits here."""
    if predates_patch():
        return
    ctx, place, checks = workflow_context(), (_RANK.get(), next(_NUMBERS)), itertools.count()
    waiting = _WAITING.setdefault(id(ctx), [])
    bisect.insort(waiting, place)
    try:
        # A condition is checked once at the call, and then whenever the loop is idle.
        await ctx.condition(lambda: next(checks) and waiting[0] is place)
    finally:
        waiting.remove(place)
        if not waiting:
            del _WAITING[id(ctx)]
