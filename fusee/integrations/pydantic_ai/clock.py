"""The clock from which Pydantic AI takes its timestamps in workflow code.

Pydantic AI reads it often, at places that depend on its version, so a reading must not be an
operation. `loop.time()` is none, but it stays ahead after a correction of the time. Each run of an
agent therefore calls `ctx.now()` once, and the readings subtract the difference.
"""

import asyncio
from datetime import UTC, datetime, timedelta
from weakref import WeakKeyDictionary

import fusee
from fusee.integrations.pydantic_ai.workflow import predates_patch, workflow_context

CLOCK_PATCH = "fusee.pydantic-ai.clock"
_LEADS = WeakKeyDictionary[asyncio.AbstractEventLoop, timedelta]()
"""How far the time of each workflow's loop is ahead of its `ctx.now()`."""


def set_clock() -> None:
    """Make `now` agree with `ctx.now()`. Call it where the order of parallel runs is fixed."""
    if not (predates_patch() or predates_patch(CLOCK_PATCH)):
        real = workflow_context().now()  # This also advances the loop's time.
        _LEADS[asyncio.get_running_loop()] = _loop_time() - real


def now() -> datetime:
    """Return the recorded time of the turn, or outside of workflow code the present time."""
    if fusee.current_context() is None:
        return datetime.now(UTC)
    return _loop_time() - _LEADS.get(asyncio.get_running_loop(), timedelta())


def _loop_time() -> datetime:
    return datetime.fromtimestamp(asyncio.get_running_loop().time(), UTC)
