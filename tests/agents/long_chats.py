"""One agent in both frameworks, whose history outgrows 4 MiB. It is an application of `kills`."""

import agents
import pydantic_ai
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider

import fusee
from fusee.integrations.openai_agents import durable
from fusee.integrations.pydantic_ai import FuseeDurability
from tests.agents.kills import model_url
from tests.agents.model_server import Reply
from tests.agents.openai_agents.support import client_of

LONG = "x" * 4 * 2**20
PAGE = "y" * 1_500_000
tokens = fusee.Stream[str]("tokens")


async def read(number: int) -> str:
    return PAGE


def script(request):
    """Read three pages if the prompt says so, and then answer."""
    if request.prompts[-1] == "read" and request.turn < 3:
        return Reply(calls=[("read", {"number": request.turn})])
    return Reply(f"I got {sum(map(len, request.prompts + request.results))} characters.")


def with_pydantic_ai(url, instructions="pydantic", *, is_streamed=False, tool=read, **options):
    """Return a function that asks the agent, in workflow code."""
    model = OpenAIChatModel("test", provider=OpenAIProvider(openai_client=client_of(url)))
    capabilities = [FuseeDurability(**options)]
    agent = pydantic_ai.Agent(
        model, name="helper", instructions=instructions, tools=[tool], capabilities=capabilities
    )

    async def ask(prompt):
        if not is_streamed:
            return (await agent.run(prompt)).output
        async with agent.run_stream(prompt) as result:
            return await result.get_output()

    return ask


def with_openai_agents(url, instructions="openai", *, is_streamed=False, tool=read, **options):
    """Return a function that asks the agent, in workflow code."""
    model = agents.OpenAIChatCompletionsModel("test", client_of(url))
    tools = [agents.function_tool(tool)]
    agent = durable(
        agents.Agent("helper", instructions=instructions, model=model, tools=tools), **options
    )

    async def ask(prompt):
        if not is_streamed:
            return (await agents.Runner.run(agent, prompt)).final_output
        result = agents.Runner.run_streamed(agent, prompt)
        async for _ in result.stream_events():
            pass
        return result.final_output

    return ask


FRAMEWORKS = (with_pydantic_ai, with_openai_agents)
_ASKERS = [one(model_url(), long_chats=True, tokens=tokens) for one in FRAMEWORKS]


async def converse(ctx):
    return [await ask(LONG) for ask in _ASKERS]


async def observe(run):
    entries = [entry async for entry in run.read(tokens)]
    return "".join(entry.value for entry in entries if isinstance(entry, fusee.StreamItem))
