"""The workflow of `fixtures/programs/troubled-runs`, whose runs release 0.2.0 has begun."""

from __future__ import annotations

import fusee
from fusee import Context, Retry

STATES = {
    "failed": (None, "charge", 2, "ValueError: declined"),
    "retrying": ("retrying", "call_bank", 2, "ConnectionError: 503"),
    "paused": ("paused", None, None, None),
    "delayed": ("delayed", None, None, None),
    "waiting": ("waiting", None, None, None),
}
"""The state, step, attempt and error of each run."""


@fusee.step(retry=Retry(None, initial="1h", max="1h"))
async def call_bank() -> None:
    raise ConnectionError("503")


@fusee.step(retry=Retry(2, initial="1ms"))
async def charge() -> None:
    raise ValueError("declined")


@fusee.workflow
async def troubled(ctx: Context, kind: str) -> None:
    if kind == "failed":
        await ctx.step(charge)
    await (ctx.step(call_bank) if kind == "retrying" else ctx.sleep("1d"))


WORKFLOWS = [troubled]
