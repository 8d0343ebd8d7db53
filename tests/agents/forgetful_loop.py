"""An application for the tests of the kill harness. Its tool changes state that is not recorded."""

from tests.agents.kills import note_call


async def converse(ctx):
    seen = []

    async def tool(number: int) -> None:
        note_call(f"tool {number}")
        seen.append(number)

    for number in range(7):
        await ctx.step("tool", tool, number)
    return seen
