"""An update changes a balance and returns it, unless its validator refuses."""

import pytest

from fusee import Context, Reject, Update, UpdateRejected, workflow

withdraw = Update[int, int]("withdraw")


async def pay_out(cents: int) -> None:
    pass


@workflow
async def account(ctx: Context, balance: int) -> int:
    @ctx.on_update(withdraw)
    async def on_withdraw(cents: int) -> int:
        nonlocal balance
        balance -= cents
        await ctx.step(pay_out, cents)
        return balance

    @on_withdraw.validator
    def check(cents: int) -> None:
        if cents > balance:
            raise Reject("not enough money")

    await ctx.wait_for("close")
    await ctx.condition(lambda: not ctx.running_updates)
    return balance


async def scenario(sim):
    run = await sim.engine.start(account, "account-1", 100)
    assert await run.update(withdraw, 30) == 70
    with pytest.raises(UpdateRejected):
        await run.update(withdraw, 500)
    await run.signal("close")
    assert await run.result() == 70
