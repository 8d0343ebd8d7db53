"""A loop calls a method of a service, and a closure, for each item."""

from fusee import Context, workflow


class Mailer:
    async def send(self, address: str) -> str:
        return f"sent to {address}"


mailer = Mailer()


@workflow
async def newsletter(ctx: Context, addresses: list[str]) -> list[str]:
    receipts = []
    for address in addresses:
        receipts.append(await ctx.step(mailer.send, address))
        await ctx.step("log", lambda address=address: len(address))
    return receipts


async def scenario(sim):
    receipts = await sim.engine.run(newsletter, "may", ["a", "b", "a"])
    assert receipts == ["sent to a", "sent to b", "sent to a"]
