"""An application that reports what its steps see of their trace."""

from __future__ import annotations

from opentelemetry import baggage, trace

import fusee
from fusee import Context, Retry, Signal, workflow

go = Signal[None]("go")


def seen() -> list[str]:
    span = trace.get_current_span().get_span_context()
    return [f"{span.trace_id:032x}", f"{span.span_id:016x}", str(baggage.get_baggage("tenant"))]


async def price() -> list[str]:
    return seen()


@fusee.step(retry=Retry(2, initial="1ms"))
def charge() -> list[str]:
    if fusee.current_step().attempt == 1:
        raise ConnectionError("try again")
    return seen()


@workflow
async def order(ctx: Context) -> list[list[str]]:
    first = await ctx.step(price)
    await ctx.wait_for(go)
    return [first, await ctx.step(charge)]
