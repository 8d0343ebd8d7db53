"""Private attributes and excluded fields of `deps` reach the tools, and never the journal."""

import asyncio
from dataclasses import dataclass
from functools import cached_property
from itertools import count
from typing import Annotated

import msgspec
import pydantic
import pytest
from pydantic import BaseModel, Field
from pydantic_ai import RunContext

from fusee.integrations.pydantic_ai import workflow
from fusee.record.kinds import Scheduled
from tests.agents.pydantic_ai_worlds import durable, outcome_of, scripted, started, workflow_of
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened, records_in


class Excluded(BaseModel):
    user: str
    key: str = Field(exclude=True)

    @cached_property
    def header(self):
        return f"Bearer {self.key}"

    def model_post_init(self, context):
        assert self.header


class Private(BaseModel):
    user: str
    _key: str = ""

    def __init__(self, user, key):
        super().__init__(user=user)
        self._key = key


@dataclass(frozen=True, slots=True)
class Marked:
    user: str
    key: "Annotated[str, Field(exclude=True)]"
    other: "OnlyForTypeCheckers" = None  # noqa: F821


@pydantic.dataclasses.dataclass
class Validated:
    user: str
    key: str = Field(exclude=True)


class Packed(msgspec.Struct, frozen=True):
    user: str
    _key: str


class Ordinary:
    def __init__(self, user, key):
        self.user, self._key = user, key


def nested(user, key):
    return {"_accounts": [Excluded(user=user, key=key)]}


@pytest.mark.parametrize("make", [nested, Private, Marked, Validated, Packed, Ordinary])
@in_loop
async def test_a_repeated_tool_gets_the_recorded_fields_and_the_current_secret(make, caplog):
    seen, number = [], 0

    async def act(ctx: RunContext) -> None:
        account = ctx.deps["_accounts"][0] if make is nested else ctx.deps
        seen.append((account.user, getattr(account, "key", None) or account._key))

    agent = durable(scripted([("act", {})]), tools=[act])

    async def converse(ctx):
        await agent.run("go", deps=make(f"user-{number}", f"canary-{number}"))

    async with started(converse) as (world, run):
        await world.finish(run.result())
    kept = next(
        size
        for size in count(1)
        for _, record in records_in(world.log[:size])
        if isinstance(record, Scheduled) and record.name == "helper.tool.act"
    )
    number = 1
    async with opened(workflow_of(converse), log=world.log[:kept], strict=False) as later:
        await later.finish(later.engine.get("chat", "chat").result())

    assert seen == [("user-0", "canary-0"), ("user-0", "canary-1")]
    assert "user, which has changed since, beside a current secret" in caplog.text
    stored = b"".join(group for batch in later.log for group in batch)
    assert b"user-0" in stored
    assert b"canary" not in stored


@pytest.mark.parametrize(
    ("deps", "recorded"),
    [
        ({"shop": 1, "account": Private("u", "canary")}, '"deps":{"shop":1}'),
        ([Private("u", "canary")], '"deps":{}'),
    ],
)
@in_loop
async def test_an_older_run_records_no_member_that_0_3_0_would_fill_with_defaults(deps, recorded):
    async def act(ctx: RunContext) -> bool:
        return ctx.deps == deps

    agent = durable(scripted([("act", {})]), tools=[act])

    async def converse(ctx):
        workflow._ANSWERS[asyncio.get_running_loop()] = {workflow.RUNS_PATCH: True}
        return (await agent.run("go", deps=deps)).output

    result, steps = await outcome_of(converse)

    assert result == "got [True]"
    assert recorded in steps[1].input
    assert "canary" not in steps[1].input
