"""What the tests of writes share."""

from __future__ import annotations

from typing import Any

import fusee
from fusee import Context

out = fusee.Stream[Any]("out")
other = fusee.Stream[Any]("other")
RESTART = "(restart)"
AT_ONCE = fusee.Retry(3, initial=0)


def shown(entry: Any) -> Any:
    return RESTART if isinstance(entry, fusee.StreamRestart) else entry.value


async def entries(run: Any, stream: Any = out) -> list[Any]:
    """Return the values and restart markers of a stream, once its run has ended."""
    return [shown(entry) async for entry in run.read(stream)]


def calling(function: Any, *args: Any, **options: Any) -> Any:
    """Return a workflow that calls one step, and returns its result or the text of its error."""

    @fusee.workflow(name="calling")
    async def flow(ctx: Context) -> Any:
        try:
            return await ctx.options(**options).step(function, *args)
        except Exception as error:
            return f"{type(error).__name__}: {error}"

    return flow
