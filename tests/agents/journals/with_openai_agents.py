"""The stored conversations of the OpenAI Agents SDK."""

import asyncio
from typing import Any

from agents import (
    Agent,
    OpenAIChatCompletionsModel,
    OpenAIResponsesModel,
    RunContextWrapper,
    Runner,
    function_tool,
)

import fusee
from fusee.integrations.openai_agents import durable
from tests.agents.journals import shop
from tests.agents.journals.shop import Cart, Price, stop_if_asked


@function_tool
async def price(item: str) -> Price:
    await stop_if_asked()
    return Price(item=item)


@function_tool
async def sold_out() -> str:
    await stop_if_asked()
    raise LookupError("sold out")


@function_tool
async def add(wrapper: RunContextWrapper[Cart], item: str) -> str:
    await stop_if_asked()
    wrapper.context.items.append(item)
    return f"added {item}"


@function_tool
async def sign(wrapper: RunContextWrapper[Cart]) -> str:
    await stop_if_asked()
    return wrapper.context.signature()


@function_tool(needs_approval=True)
async def refund(item: str) -> str:
    await stop_if_asked()
    return f"refunded {item}"


def new_agent(name, api, *tools):
    return Agent(name, instructions=name, model=api("test", shop.client), tools=[price, *tools])


guide = durable(new_agent("guide", OpenAIChatCompletionsModel))
advisor = guide.as_tool("advisor", "")
seller = durable(new_agent("seller", OpenAIResponsesModel, sold_out, add, sign, refund, advisor))
speaker = durable(new_agent("speaker", OpenAIResponsesModel), tokens=shop.tokens)


async def ask(agent, prompt):
    result = await Runner.run(agent, prompt, context=shop.new_cart())
    if result.interruptions:
        state = result.to_state()
        await fusee.current_context().wait_for(shop.go)
        state.approve(*result.interruptions)
        result = await Runner.run(agent, state)
    cart, usage = result.context_wrapper.context, result.context_wrapper.usage
    return [result.final_output, sorted(cart.items), cart.signature(), usage.requests]


CONVERSATIONS = {
    "tools": lambda: ask(seller, "tools"),
    "context": lambda: ask(seller, "context"),
    "parallel-tools": lambda: ask(seller, "parallel"),
    "parallel-agents": lambda: asyncio.gather(
        ask(seller, "tea"), ask(guide, "cup"), ask(seller, "pot")
    ),
    "sub-agent": lambda: ask(seller, "delegate"),
    "approval": lambda: ask(seller, "approval"),
    "tokens": lambda: ask(speaker, "tea"),
}


@fusee.workflow
async def converse(ctx: fusee.Context, name: str) -> Any:
    result = await CONVERSATIONS[name]()
    await ctx.wait_for(shop.go)
    return result
