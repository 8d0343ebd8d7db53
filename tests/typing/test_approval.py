"""A human approval by completion token, as the manual describes it."""

from __future__ import annotations

import asyncio
from typing import Literal, assert_type

import pytest
from pydantic import BaseModel

from fusee import Completion, CompletionClosed, Context, Engine, workflow
from fusee.testing import Simulator
from tests.support.waiting import until

links: list[str] = []
notes: list[str] = []


class Decision(BaseModel):
    verdict: Literal["approve", "reject"]
    by: str


class Expense(BaseModel):
    id: str
    amount_cents: int


async def mail_approver(claim: Expense, link: str) -> None:
    links.append(link)


async def pay(claim: Expense) -> str:
    return "paid"


async def notify(claim: Expense, text: str) -> None:
    notes.append(text)


@workflow
async def expense(ctx: Context, claim: Expense) -> str:
    async def ask(completion: Completion[Decision]) -> None:
        await mail_approver(claim, completion.url or completion.token)

    try:
        decision = await ctx.await_completion("approval", Decision, ask, timeout="3d")
    except TimeoutError:
        await ctx.step(notify, claim, "nobody answered in three days")
        return "expired"
    assert_type(decision, Decision)
    if decision.verdict == "reject":
        return f"rejected by {decision.by}"
    return await ctx.step(pay, claim)


async def webhook(engine: Engine, token: str, body: Decision) -> None:
    await engine.complete(token, body)


CLAIM = Expense(id="e-1", amount_cents=4200)


@pytest.mark.parametrize(
    ("verdict", "result"), [("approve", "paid"), ("reject", "rejected by the manager")]
)
def test_the_first_decision_counts(verdict: Literal["approve", "reject"], result: str) -> None:
    async def decide() -> str:
        async with Engine.open(":memory:", workflows=[expense]) as engine:
            run = await engine.start(expense, CLAIM.id, CLAIM)
            await until(lambda: links)
            await webhook(engine, links[0], Decision(verdict=verdict, by="the manager"))
            with pytest.raises(CompletionClosed):
                await webhook(engine, links[0], Decision(verdict="approve", by="someone else"))
            return await run.result()

    links.clear()

    assert asyncio.run(decide()) == result


def test_an_expense_expires_after_three_days() -> None:
    async def scenario(sim: Simulator) -> str:
        return await sim.engine.run(expense, CLAIM.id, CLAIM)

    assert Simulator([expense]).run(scenario) == "expired"
    assert notes == ["nobody answered in three days"]
