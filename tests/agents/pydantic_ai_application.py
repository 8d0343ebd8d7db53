"""The conversation of the kill tests, on the real `openai` client."""

from dataclasses import dataclass

from pydantic import BaseModel
from pydantic_ai import Agent, RunContext
from pydantic_ai.capabilities import HandleDeferredToolCalls
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider

import fusee
from fusee.integrations.pydantic_ai import FuseeDurability
from tests.agents.kills import model_url, note_call

tokens = fusee.Stream[str]("tokens")
model = OpenAIChatModel("test", provider=OpenAIProvider(base_url=model_url(), api_key="dummy"))
_ = model.client.chat.completions  # The client imports these late, and each fork would do so.


@dataclass
class Traveller:
    name: str


class Plan(BaseModel):
    city: str


def approve(ctx, requests, token):
    note_call("approval")
    return requests.build_results(approve_all=True)


guide = Agent(
    model,
    name="guide",
    instructions="guide",
    output_type=Plan,
    capabilities=[FuseeDurability()],
)
agent = Agent(
    model,
    name="travel",
    instructions="travel",
    deps_type=Traveller,
    capabilities=[HandleDeferredToolCalls(approve), FuseeDurability(tokens=tokens)],
)


@agent.tool_plain
def weather(city: str) -> str:
    note_call(f"weather {city}")
    return f"rain in {city}"


@agent.tool(durable=False)
async def choose(ctx: RunContext[Traveller]) -> str:
    return (await guide.run("Choose.", usage=ctx.usage)).output.city


@agent.tool(requires_approval=True)
async def book(ctx: RunContext[Traveller], city: str) -> str:
    note_call("book")
    return f"{ctx.deps.name} flies to {city}"


async def converse(ctx):
    result = await agent.run("Plan a trip.", deps=Traveller("Ada"))
    return result.output, result.usage.requests, result.usage.total_tokens


async def observe(run):
    """Return the steps, and the text that a page shows which drops an answer that begins again."""
    answers = {}
    async for item in run.read(tokens):
        if isinstance(item, fusee.StreamRestart):
            answers.pop(item.position, None)
        else:
            answers[item.position] = answers.get(item.position, "") + item.value
    return [entry.name for entry in await run.journal() if entry.name], list(answers.values())
