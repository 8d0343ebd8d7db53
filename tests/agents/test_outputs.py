"""An agent's output keeps the values that its validation has generated (J-26)."""

import asyncio
import json
from uuid import UUID, uuid4

import pytest
from agents import AgentOutputSchema, Runner
from pydantic import BaseModel, ConfigDict, Field, field_validator
from pydantic.json_schema import SkipJsonSchema
from pydantic_ai import PromptedOutput
from pydantic_ai.models.test import TestModel as FixedModel

import fusee
from fusee.record.kinds import OutputRead
from tests.agents.openai_agents.support import assistant
from tests.agents.pydantic_ai_worlds import durable
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

ANSWER = {"cents": 5}


class Plain(BaseModel):
    cents: int


class Ticket(Plain):
    id: UUID = Field(default_factory=uuid4)

    @field_validator("cents")
    @classmethod
    def scale(cls, cents):
        return cents * 100


def file_ticket(cents: int, id: UUID = Field(default_factory=uuid4)) -> str:  # noqa: B008
    return f"{cents} {id}"


def with_pydantic_ai(output_type, **answer):
    async def ask():
        agent = durable(FixedModel(**answer), output_type=output_type)
        return (await agent.run("go")).output

    return ask


def with_openai_agents(output_type, answer):
    async def ask():
        schema = AgentOutputSchema(output_type, strict_json_schema=False)
        agent = assistant(json.dumps(answer), output_type=schema)
        return (await Runner.run(agent, "go")).final_output

    return ask


async def outputs_of(ask):
    """Return two parallel outputs live, on replay and in a fork, and the records of outputs."""

    @fusee.workflow(name="chat")
    async def chat(ctx: fusee.Context) -> None:
        outputs = [*map(repr, await asyncio.gather(ask(), ask()))]
        ctx.on_query("outputs")(lambda: outputs)
        await ctx.wait_for("go")

    async with opened(chat) as world:
        run = await world.engine.start(chat, "chat")
        while "go" not in [entry.name for entry in await run.journal()]:
            await world.settle()
        seen, records = [await run.query("outputs")], world.records(OutputRead)
    async with opened(chat, log=world.log) as world:
        run = world.engine.get(chat, "chat")
        seen.append(await run.query("outputs"))
        seen.append(await (await run.reset(to="go", new_id="fork")).query("outputs"))
    return seen, records


@pytest.mark.parametrize(
    "ask",
    [
        pytest.param(with_pydantic_ai(Ticket, custom_output_args=ANSWER), id="tool"),
        pytest.param(with_pydantic_ai(list[Ticket], custom_output_args=[ANSWER]), id="list"),
        pytest.param(with_pydantic_ai(file_ticket, custom_output_args=ANSWER), id="function"),
        pytest.param(
            with_pydantic_ai(PromptedOutput(Ticket), custom_output_text=json.dumps(ANSWER)),
            id="text",
        ),
        pytest.param(with_openai_agents(Ticket, ANSWER), id="openai"),
        pytest.param(with_openai_agents(list[Ticket], {"response": [ANSWER]}), id="openai list"),
    ],
)
@in_loop
async def test_equal_answers_each_keep_their_own_generated_values(ask):
    (live, replayed, forked), _ = await outputs_of(ask)

    assert live[0] != live[1]
    assert live == replayed == forked


@pytest.mark.parametrize(
    "ask", [with_pydantic_ai(Plain, custom_output_args=ANSWER), with_openai_agents(Plain, ANSWER)]
)
@in_loop
async def test_an_output_that_the_answer_has_in_full_is_not_recorded_again(ask):
    seen, records = await outputs_of(ask)

    assert (seen, records) == ([["Plain(cents=5)"] * 2] * 3, [])


class Handle(Plain):
    model_config = ConfigDict(arbitrary_types_allowed=True)
    lock: SkipJsonSchema[asyncio.Lock] = Field(default_factory=asyncio.Lock)


@pytest.mark.parametrize(("output_type", "lines"), [(Handle, 2), (Ticket, 0), (Plain, 0)])
@in_loop
async def test_the_log_says_that_an_output_cannot_be_recorded(output_type, lines, caplog):
    caplog.set_level("INFO", "fusee")

    await outputs_of(with_pydantic_ai(output_type, custom_output_args=ANSWER))

    assert caplog.text.count("cannot record an agent's output") == lines
