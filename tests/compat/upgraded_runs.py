"""The application of `fixtures/upgraded-runs.tar.xz`, a directory that two releases have written.

The first release started its runs. The release of format level 4 then repeated an update of
`order` until it was killed, and refused the children and the completion of `parent`.

"""

from __future__ import annotations

import fusee

FINISHED, BEGUN = 5, 200
"""How many calls of `refund` had returned at the kill, and how many had at least begun."""
calls: list[str] = []


async def refund(amount: int) -> int:
    calls.append(f"refund {amount}")
    return amount


async def notify(amount: int) -> None:
    calls.append(f"notify {amount}")


@fusee.workflow
async def order(ctx: fusee.Context) -> int:
    refunded = 0
    if hasattr(ctx, "on_update"):

        @ctx.on_update("refund")
        async def on_refund(amount: int) -> int:
            nonlocal refunded
            paid = await ctx.options(retry=fusee.Retry(attempts=None)).step(refund, amount)
            refunded += paid
            await ctx.sleep("1s")
            await ctx.step(notify, amount)
            return paid

    await ctx.wait_for("done")
    return refunded


@fusee.workflow
async def child(ctx: fusee.Context) -> str:
    calls.append("child")
    return "child"


async def hand_out(completion: object) -> None:
    calls.append("hand_out")


@fusee.workflow
async def parent(ctx: fusee.Context) -> list[str]:
    seen: list[str] = []

    async def attempt() -> str:
        try:
            return await ctx.child(child, "child")
        except fusee.UpgradeRequired:
            return "refused"

    # The waits come first, so the refused calls and the next one have the same position.
    first, second, third = (ctx.wait_for(name) for name in ("first", "second", "third"))
    await first
    try:
        await ctx.await_completion("review", str, hand_out)
    except fusee.UpgradeRequired:
        seen.append("refused")
    seen.append(await attempt())
    await second
    await third
    seen.append(await attempt())
    await ctx.wait_for("done")
    return seen


WORKFLOWS = [order, parent, child]
