"""A fleet in Python, which the tests of each SDK run beside their own fleets.

No workflow calls its parameter `input`, which is the name under which an SDK records one.
"""

from datetime import datetime

import fusee

describe = fusee.remote_step[str, dict[str, str]]("describe", pool="shared")


@fusee.workflow
async def leaf(ctx: fusee.Context, amount: int) -> int:
    """Declare a workflow of the SDK's fleet. This fleet does not register it."""
    raise NotImplementedError


@fusee.workflow
async def middle(ctx: fusee.Context, number: int) -> int:
    """Multiply the result of a child in the SDK's fleet by the value of a signal."""
    factor: int = await ctx.wait_for("factor")
    return factor * await ctx.child(leaf, f"leaf-of-{ctx.info.id}", number)


@fusee.workflow
async def catalogue(ctx: fusee.Context, item: str) -> str:
    """Return how Python sees the result of a step that the SDK serves."""
    return repr(await ctx.step(describe, item))


@fusee.workflow
async def notify(ctx: fusee.Context, about: dict[str, datetime]) -> None:
    """Declare a workflow of the SDK's fleet that returns nothing."""
    raise NotImplementedError


@fusee.workflow
async def remind(ctx: fusee.Context, at: datetime, text: str, note: str = "no note") -> str:
    """Take several arguments, and values that JSON lacks, from a caller in another language."""
    await ctx.child(notify, f"notify-{ctx.info.id}", {"at": at})
    return f"{text} in {at.year}, {note}"


WORKFLOWS = [middle, catalogue, remind]
