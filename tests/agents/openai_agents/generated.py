"""Agents and conversations that follow from a seed. The module is an application of `kills.py`."""

import asyncio
import json
import os
from dataclasses import dataclass, field
from decimal import Decimal
from pathlib import Path
from random import Random

from agents import (
    Agent,
    GuardrailFunctionOutput,
    ItemHelpers,
    ModelSettings,
    OpenAIResponsesModel,
    RunContextWrapper,
    RunHooks,
    Runner,
    function_tool,
    input_guardrail,
)
from pydantic import BaseModel, Field

import fusee
from fusee.integrations.openai_agents import durable
from tests.agents.kills import DIRECTORY_VARIABLE, model_url, note_call
from tests.agents.model_server import Reply
from tests.agents.openai_agents.ledgers import Ledger, edit, picture
from tests.agents.openai_agents.support import APIS, client_of

tokens = fusee.Stream[str]("tokens")


@dataclass
class Desk:
    refunded: set[str] = field(default_factory=set)
    log: list[str] = field(default_factory=list)
    balance: int = 10
    _fee: int = 3
    ledger: Ledger = field(default_factory=Ledger)


class Order(BaseModel):
    order_id: str = Field(serialization_alias="orderId")


class Verdict(BaseModel):
    text: str


def script(request):
    """Return an answer that depends only on the agent, the prompt and the turn."""
    place = f"{request.prompts[0]}.{request.turn}"
    rng = Random(f"{request.instructions} {place}")
    if request.tools and request.turn < rng.randint(1, 3):
        names = [rng.choice(request.tools) for _ in range(rng.randint(1, 3))]
        return Reply(calls=[(name, {"input": f"{place}.{n}"}) for n, name in enumerate(names)])
    return Reply(json.dumps({"text": f"{place} after {request.results}"}))


def tools_of(note, clerk, api):
    """Return the tools that leave the context alone, and those that change it."""

    @function_tool
    def echo(input: str):
        note(f"echo {input}")
        return Random(input).choice([input, (1, 2), {"a": None}, 1.5, Order(order_id=input)])

    @function_tool(output_type=Order if api is OpenAIResponsesModel else None)
    async def order(input: str) -> Order:
        note(f"order {input}")
        return Order(order_id=input)

    @function_tool(failure_error_function=lambda _, error: repr(error))
    async def consult(wrapper: RunContextWrapper[Desk], input: str) -> str:
        note(f"consult {input}")
        result = await Runner.run(clerk, input)
        wrapper.usage.add(result.context_wrapper.usage)
        if Random(input).random() < 0.5:
            raise KeyError(input)
        return result.final_output

    @function_tool
    async def refund(wrapper: RunContextWrapper[Desk], input: str) -> str:
        note(f"refund {input}")
        desk, key = wrapper.context, Random(input).choice("ab")
        if key in desk.refunded:
            return "already"
        desk.refunded.add(key)
        desk.balance -= desk._fee
        return f"left {desk.balance}"

    @function_tool(needs_approval=True)
    async def pay(wrapper: RunContextWrapper[Desk], input: str) -> int:
        note(f"pay {input}")
        wrapper.context.log.append(input)
        return len(wrapper.context.log)

    @function_tool
    async def book(wrapper: RunContextWrapper[Desk], input: str) -> dict:
        note(f"book {input}")
        rng = Random(input)
        for _ in range(4):
            edit(wrapper.context.ledger, rng)
        if rng.random() < 0.3:
            raise KeyError(input)
        return {"fee": Decimal("1.50"), "ledger": picture(wrapper.context.ledger)}

    return [echo, order, consult], [refund, pay, book]


class OverBudget(Exception):
    pass


class Budget(RunHooks):
    """Ends a run by its usage, and notes the classes of the results that a hook gets."""

    def __init__(self, requests):
        self.requests, self.bookings = requests, []

    async def on_tool_end(self, context, agent, tool, result):
        if tool.name == "book":
            self.bookings.append(type(result).__name__)

    async def on_llm_start(self, context, *request):
        if context.usage.requests >= self.requests:
            raise OverBudget


class Program:
    """One agent with its helpers, and up to three parallel runs of it."""

    def __init__(self, seed, url, note, is_durable):
        rng, client = Random(seed), client_of(url)
        api = rng.choice(APIS)

        def agent(name, tools=(), **fields):
            settings = ModelSettings(timeout=rng.choice([None, 600]))
            model = api(name, client)
            return Agent(
                name,
                instructions=name,
                model=model,
                model_settings=settings,
                tools=list(tools),
                **fields,
            )

        clerk, judge = agent("clerk"), agent("judge")
        readers, writers = tools_of(note, clerk, api)
        helper = agent("helper", rng.sample(readers, rng.randint(0, 1))).as_tool("helper", "")
        tools = [*readers, *writers, helper]

        @input_guardrail(run_in_parallel=rng.random() < 0.5)
        async def screen(wrapper, agent, prompt):
            prompt = ItemHelpers.input_to_new_input_list(prompt)[0]["content"]
            answer = (await Runner.run(judge, prompt)).final_output
            return GuardrailFunctionOutput(answer, tripwire_triggered=prompt not in answer)

        self.agent = agent(
            "main",
            rng.sample(tools, rng.randint(1, 4)),
            handoffs=[agent("expert", rng.sample(tools, 2))] * rng.randint(0, 1),
            input_guardrails=[screen] * rng.randint(0, 1),
            output_type=rng.choice([None, Verdict]),
        )
        self.prompts = [f"{seed}{letter}" for letter in "abc"[: rng.randint(1, 3)]]
        if is_durable:
            stream = rng.choice([None, tokens])
            durable(self.agent, tokens=stream, sequential_tools=True, strict_context=True)

    async def run(self):
        return await asyncio.gather(*map(self._converse, self.prompts))

    async def _converse(self, prompt):
        rng, wrapper = Random(prompt), RunContextWrapper(Desk())
        # The end of a run would race with the request of a parallel guardrail.
        races = any(one.run_in_parallel for one in self.agent.input_guardrails)
        hooks = Budget(100 if races else rng.choice([3, 100]))
        try:
            result = await self._ask(rng, prompt, context=wrapper, hooks=hooks)
            while result.interruptions:  # Each round decides on only one call.
                state = result.to_state()
                rng.choice([state.approve, state.approve, state.reject])(result.interruptions[0])
                result = await self._ask(rng, state)
            output, wrapper = [result.last_agent.name, result.final_output], result.context_wrapper
        except OverBudget as error:
            output = error
        desk, usage = wrapper.context, wrapper.usage
        return {
            "output": repr(output),
            "context": [sorted(desk.refunded), desk.log, desk.balance, picture(desk.ledger)],
            "bookings": sorted(hooks.bookings),
            "usage": [usage.requests, usage.input_tokens, usage.output_tokens],
        }

    async def _ask(self, rng, input, **arguments):
        if rng.random() < 0.7:
            return await Runner.run(self.agent, input, **arguments)
        result = Runner.run_streamed(self.agent, input, **arguments)
        async for _ in result.stream_events():
            pass
        return result


def converse(ctx):
    seed = int(Path(os.environ[DIRECTORY_VARIABLE], "seed").read_text())
    return Program(seed, model_url(), note_call, is_durable=True).run()
