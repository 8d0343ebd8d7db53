"""The application that `test_kills.py` kills. Its conversation uses most of the SDK at once."""

import os
from contextlib import closing
from dataclasses import dataclass, field

from agents import (
    Agent,
    GuardrailFunctionOutput,
    OpenAIChatCompletionsModel,
    OpenAIResponsesModel,
    RunContextWrapper,
    Runner,
    SQLiteSession,
    function_tool,
    input_guardrail,
)
from agents.mcp import MCPServerStreamableHttp
from pydantic import BaseModel

import fusee
from fusee.integrations.openai_agents import durable
from tests.agents.kills import DIRECTORY_VARIABLE, model_url, note_call
from tests.agents.model_server import Reply, turns
from tests.agents.openai_agents.support import client_of

MCP_VARIABLE = "SHOP_MCP_URL"
tokens = fusee.Stream[str]("tokens")
SCRIPTS = {
    "judge": turns(Reply("polite")),
    "advise": turns(Reply(calls=[("stock", {"item": "tea"})]), Reply("Take green tea.")),
    "sell": turns(
        Reply(calls=[("advisor", {"input": "tea?"})]),
        Reply("One moment. ", [("add", {"item": "tea"}), ("add", {"item": "cup"})]),
        Reply(calls=[("transfer_to_cashier", {})]),
    ),
    "cash": turns(*[None] * 3, Reply(calls=[("pay", {})]), Reply('{"paid": 2}')),
}


def script(request):
    return SCRIPTS[request.instructions](request)


@dataclass
class Cart:
    items: list[str] = field(default_factory=list)


class Receipt(BaseModel):
    paid: int


@function_tool
def add(wrapper: RunContextWrapper[Cart], item: str) -> str:
    note_call(f"add {item}")
    wrapper.context.items.append(item)
    return f"added {item}"


@function_tool(needs_approval=True)
async def pay(wrapper: RunContextWrapper[Cart]) -> Receipt:
    note_call("pay")
    return Receipt(paid=len(wrapper.context.items))


@input_guardrail(run_in_parallel=False)
async def polite(wrapper, agent, question):
    verdict = (await Runner.run(judge, question)).final_output
    return GuardrailFunctionOutput(verdict, tripwire_triggered=verdict != "polite")


client = client_of(model_url())
chat, responses = OpenAIChatCompletionsModel("a", client), OpenAIResponsesModel("b", client)
judge = Agent("Judge", instructions="judge", model=chat)
stock = MCPServerStreamableHttp(
    {"url": os.environ.get(MCP_VARIABLE, "http://127.0.0.1:9/mcp"), "timeout": 60},
    client_session_timeout_seconds=60,
)
advisor = Agent("Advisor", instructions="advise", model=chat, mcp_servers=[stock])
cashier = Agent("Cashier", instructions="cash", model=responses, tools=[pay], output_type=Receipt)
seller = Agent(
    "Seller",
    instructions="sell",
    model=responses,
    tools=[add, advisor.as_tool("advisor", "")],
    handoffs=[cashier],
    input_guardrails=[polite],
)
durable(seller, tokens=tokens)


def around():
    return stock


async def converse(ctx):
    cart = Cart()
    path = f"{os.environ[DIRECTORY_VARIABLE]}/{ctx.uuid4()}.db"
    with closing(SQLiteSession("ada", path)) as session:
        result = Runner.run_streamed(seller, "Tea, please.", cart, session=session)
        async for _ in result.stream_events():
            pass
        state = result.to_state()
        state.approve(*state.get_interruptions())
        result = await Runner.run(seller, state, session=session)
        history = await ctx.step("history", _history, path)
    return {
        "output": repr(result.final_output),
        "cart": sorted(result.context_wrapper.context.items),
        "requests": result.context_wrapper.usage.requests,
        "history": history,
    }


async def _history(path: str) -> list[str]:
    with closing(SQLiteSession("ada", path)) as session:
        return [i.get("output") or i.get("name") or i["role"] for i in await session.get_items()]


async def observe(run):
    """Return the text that a reader has at the end."""
    texts = {}
    async for item in run.read(tokens):
        is_restart = isinstance(item, fusee.StreamRestart)
        texts[item.position] = "" if is_restart else texts.get(item.position, "") + item.value
    return "".join(texts.values())
