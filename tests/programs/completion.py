"""An outside system completes an operation by its token."""

from fusee import Completion, Context, workflow

mailbox: list[str] = []


async def mail_approver(completion: Completion[bool]) -> None:
    mailbox.append(completion.token)


@workflow
async def expense(ctx: Context) -> bool:
    return await ctx.await_completion("approval", bool, mail_approver, timeout="3d")


async def scenario(sim):
    run = await sim.engine.start(expense, "expense-1")
    await sim.advance("1h")
    await sim.engine.complete(mailbox[-1], True)
    assert await run.result() is True
