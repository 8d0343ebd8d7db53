"""A fleet in Python, which the tests of each SDK run beside their own fleets.

Neither workflow calls its parameter `input`, which is the name under which an SDK records one.
"""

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


WORKFLOWS = [middle, catalogue]
