"""A Python application for the tests of the client and the step worker. Usage: ... PORT."""

# ruff: noqa: D103

import asyncio
import sys
from typing import Any

import fusee

render = fusee.remote_step[dict[str, Any], Any]("render", pool="node", retry=fusee.Retry(2))


@fusee.workflow
async def bill(ctx: fusee.Context, customer: str, cents: int) -> Any:
    try:
        return await ctx.step(render, {"customer": customer, "cents": cents})
    except fusee.StepFailed as error:
        return error.type


@fusee.step(pool="python")
def double(number: float) -> float:
    return 2 * number


@fusee.step(pool="python")
def show(value: Any) -> str:
    return repr(value)


@fusee.workflow
async def inbox(ctx: fusee.Context, order: dict[str, Any], coupon: str = "none") -> Any:
    """Return how Python sees each value that reaches the run."""
    seen: list[Any] = [order, coupon]

    @ctx.on_update("note")
    def note(value: Any = None) -> None:  # pyright: ignore[reportUnusedFunction]
        seen.append(value)

    seen.append(await ctx.wait_for("go"))
    seen.append(await ctx.wait_for("go"))
    seen.append(await ctx.await_completion("token", Any, hand_out))
    return repr(seen)


def hand_out(completion: fusee.Completion) -> None:
    print("token", completion.token, flush=True)


@fusee.step
def echo(input: Any) -> Any:
    return input


@fusee.workflow
async def same(ctx: fusee.Context, input: Any) -> Any:
    value = await ctx.step(echo, input)
    await ctx.sleep("1ms", name="pause")
    return [value, await ctx.wait_for("go")]


@fusee.workflow
async def measure(ctx: fusee.Context, ratio: float) -> str:
    return repr(ratio)


async def main() -> None:
    address = f"127.0.0.1:{sys.argv[1]}"
    workflows, actions = [bill, same, inbox, measure], {"unstorable-result": "warn"}
    async with fusee.Engine.open(":memory:", workflows=workflows, api=address, diagnostics=actions):
        await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main())
