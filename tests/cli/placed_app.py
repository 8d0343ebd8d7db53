"""Workflows and steps for the tests of fleets and pools on the command line."""

import os

from fusee import Context, step, workflow


@workflow
async def bill(ctx: Context) -> str:
    return "bill"


@workflow(name="<b>mail</b>")
async def mail(ctx: Context) -> int:
    await ctx.wait_for("go")
    return await ctx.step(os.getpid)


@step(pool="heavy")
def own_pid() -> int:
    return os.getpid()


class Tools:
    @staticmethod
    @step(pool="heavy")
    def double(number: int) -> int:
        return 2 * number

    def triple(self, number: int) -> int:
        return 3 * number


tools = Tools()


@workflow
async def heavy(ctx: Context) -> list[int]:
    return [await ctx.step(own_pid), await ctx.step(Tools.double, 2)]


@workflow
async def tripled(ctx: Context) -> int:
    return await ctx.options(pool="heavy").step(tools.triple, 2)


both = [bill, mail]
methods = [tools.triple]
