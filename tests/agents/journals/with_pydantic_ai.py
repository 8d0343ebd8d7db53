"""The stored conversations of Pydantic AI."""

import asyncio
from typing import Any

from pydantic_ai import Agent, ModelRetry, RunContext
from pydantic_ai.capabilities import HandleDeferredToolCalls
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider

import fusee
from fusee.integrations.pydantic_ai import FuseeDurability
from tests.agents.journals import shop
from tests.agents.journals.shop import Cart, Price, stop_if_asked

model = OpenAIChatModel("test", provider=OpenAIProvider(openai_client=shop.client))


async def price(item: str) -> Price:
    await stop_if_asked()
    return Price(item=item)


async def request_approval(ctx, requests, token):
    decision = {"approvals": {call.tool_call_id: True for call in requests.approvals}}
    shop.approvals[fusee.current_step().key.partition("/")[0]] = token, decision


def new_agent(name, *capabilities):
    return Agent(
        model,
        name=name,
        instructions=name,
        deps_type=Cart,
        tools=[price],
        capabilities=capabilities,
    )


seller = new_agent("seller", HandleDeferredToolCalls(request_approval), FuseeDurability())
guide = new_agent("guide", FuseeDurability())
speaker = new_agent("speaker", FuseeDurability(tokens=shop.tokens))


@seller.tool_plain
async def sold_out() -> str:
    await stop_if_asked()
    raise ModelRetry("sold out")


async def reserve(item: str) -> str:
    await stop_if_asked()
    return item


@seller.tool(durable=False)
async def add(run: RunContext[Cart], item: str) -> str:
    run.deps.items.append(await fusee.current_context().step(reserve, item))
    return f"added {item}"


@seller.tool
async def sign(run: RunContext[Cart]) -> str:
    await stop_if_asked()
    return run.deps.signature()


@seller.tool_plain(requires_approval=True)
async def refund(item: str) -> str:
    await stop_if_asked()
    return f"refunded {item}"


@seller.tool(durable=False)
async def advisor(run: RunContext[Cart], input: str) -> str:
    return (await guide.run(input, deps=run.deps, usage=run.usage)).output


async def ask(agent, prompt):
    cart = shop.new_cart()
    result = await agent.run(prompt, deps=cart)
    return [result.output, sorted(cart.items), cart.signature(), result.usage.requests]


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
