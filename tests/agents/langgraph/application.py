"""An agent of LangChain with a real model client, for `tests.agents.kills`."""

from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware
from langchain_core.tools import tool
from langchain_openai import ChatOpenAI

from fusee.integrations.langgraph import run_graph
from tests.agents.kills import model_url, note_call
from tests.agents.langgraph.programs import answer_to
from tests.agents.langgraph.support import items_of, tokens


@tool
def weather(city: str) -> str:
    """Return the weather of a city."""
    note_call(f"weather {city}")
    return f"rain in {city}"


@tool
async def book(city: str) -> str:
    """Book a train."""
    note_call(f"book {city}")
    return "booked"


agent = create_agent(
    ChatOpenAI(model="small", base_url=model_url(), api_key="dummy", max_retries=0),
    [weather, book],
    middleware=[HumanInTheLoopMiddleware({"book": True})],
)


async def converse(ctx):
    async def approve(question):
        await ctx.sleep(0.001)
        return answer_to(question)

    given = {"messages": [("user", "Plan my trip")]}
    output = await run_graph(ctx, agent, given, on_interrupt=approve, tokens=tokens)
    return [message.text for message in output["messages"]]


async def observe(run):
    return "".join(await items_of(run, tokens))
