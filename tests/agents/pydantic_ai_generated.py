"""Agents that a seed generates, on the real `openai` client, with or without Fusee.

This is also an application of `kills.py`, whose seed is in the environment.
"""

import asyncio
import os
import random
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from enum import Enum
from functools import cached_property
from typing import Annotated, Any
from uuid import UUID, uuid4

from pydantic import AfterValidator, BaseModel, Field, SecretStr, computed_field
from pydantic_ai import (
    Agent,
    BinaryContent,
    FunctionToolset,
    ModelRetry,
    RunContext,
    RunUsage,
    Tool,
    ToolReturn,
    UsageLimitExceeded,
    UsageLimits,
)
from pydantic_ai.capabilities import HandleDeferredToolCalls, Hooks, ModelFallback
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
from pydantic_ai.providers.openai import OpenAIProvider
from pydantic_ai.toolsets import DynamicToolset

import fusee
from fusee.integrations.pydantic_ai import FuseeDurability
from tests.agents.kills import model_url, note_call
from tests.agents.model_server import Refusal, Reply


class Size(Enum):
    LARGE = "large"


class Order(BaseModel):
    order_id: int = Field(7, alias="orderId")
    unit_price: Decimal = Field(Decimal("1.50"), serialization_alias="unitPrice")
    margin: int = Field(3, exclude=True)

    @computed_field(alias="isOpen")
    def is_open(self) -> bool:
        return True


@dataclass
class Page:
    orders: list[Order]
    after: UUID | None


class Customer(BaseModel):
    name: str
    key: str = Field(exclude=True)
    state: dict[str, Any] = {"terms": (Decimal(12), {7: b"x"})}

    @cached_property
    def title(self):
        return f"Dear {self.name}"


class Payment(BaseModel):
    """Its validation is not idempotent, and its JSON is neither complete nor repeatable."""

    label: SecretStr
    number: Annotated[int, AfterValidator(lambda dollars: dollars * 100)]
    id: UUID = Field(default_factory=uuid4, serialization_alias="paymentId")


class Verdict(BaseModel):
    seen_results: list[str] = Field(alias="seenResults")


IMAGE = BinaryContent(b"\x89PNG\xff", media_type="image/png")
VALUES = [
    None, "", "naïve\n", 2**70, 1.0, True, [], ["one"], (1, "two"), {3}, b"\xff\x00", b"text",
    float("inf"), {"z": 1, "a": {2: None}, "ratio": float("nan")}, {"raw": b"ab"},
    {"kind": "tool-return", "order": Order()}, Size.LARGE, Decimal("0.10"), timedelta(days=1),
    datetime(2030, 1, 2, tzinfo=UTC), Order(), [Order(), Order(orderId=8)],
    Page([Order()], UUID(int=1)), IMAGE, [Order(), IMAGE],
    ToolReturn(Order(), content=["Look.", IMAGE], metadata=Order()), (), set(), ToolReturn(()),
]  # fmt: skip
TOOLS = ["fetch", "fetch", "fetch_in_thread", "greet", "picky", "refund", "delegate", "consult"]


class Program:
    """One or two parallel conversations. `plans` has the calls of each turn, by prompt."""

    def __init__(self, seed):
        self.seed, draw = seed, random.Random(seed)
        self.plans = {}
        for prompt in "AB"[: draw.randint(1, 2)]:
            turns = [draw.choices(TOOLS, k=draw.randint(1, 3)) for _ in range(draw.randint(1, 3))]
            turns += [["give_up"]] * (draw.random() < 0.25)
            self.plans[prompt] = [
                [
                    (name, {"label": f"{prompt}{turn}{n}", "number": draw.randrange(len(VALUES))})
                    for n, name in enumerate(names)
                ]
                for turn, names in enumerate(turns)
            ]

    def script(self, request):
        if request.body["model"] == "refusing":
            return Refusal(400)
        if request.body["model"] == "breaking":
            return Reply("It breaks off.", break_after=1)
        plan = self.plans.get(request.prompts[0], [])
        if request.turn < len(plan):
            return Reply(calls=plan[request.turn])
        if "final_result" in request.tools:
            return Reply(calls=[("final_result", {"seenResults": request.results})])
        return Reply(f"About {request.prompts[0]}: {request.results}")

    def build(self, provider, note, *, is_durable):
        """Return `converse(ctx)`, whose tools pass a description of each call to `note`."""
        draw = random.Random(f"agents {self.seed}")
        api = draw.choice([OpenAIChatModel, OpenAIResponsesModel])
        model = api("test", provider=provider)

        def make_agent(first, *capabilities, **options):
            tokens = draw.choice([None, fusee.Stream[str]("tokens")])
            durability = FuseeDurability(
                tokens=tokens, retry=fusee.Retry(1), models={"spare": model}
            )
            capabilities += (ModelFallback(model),) * (first != "test") + (durability,) * is_durable
            return Agent(
                model if first == "test" else api(first, provider=provider),
                capabilities=capabilities,
                model_settings={"max_retries": 0, "temperature": draw.choice([0, 0.7])},
                **options,
            )

        async def decide(ctx, requests, token):
            approvals = {
                c.tool_call_id: c.args_as_dict()["number"] % 3 > 0 for c in requests.approvals
            }
            return requests.build_results(approvals=approvals)

        async def count_call(ctx, *, call, args, **_):
            ctx.deps.state[call.args_as_dict()["label"]] = True
            return args

        *tools, consult = _tools(make_agent("test", name="clerk"), note)
        static = FunctionToolset(tools, id="shop", max_retries=9, sequential=draw.random() < 0.2)
        agent = make_agent(
            draw.choice(["test", "test", "refusing", "breaking"]),
            HandleDeferredToolCalls(decide),
            Hooks(before_tool_execute=count_call),
            tools=[consult, _paying(note)],
            toolsets=[draw.choice([static, static, DynamicToolset(lambda _: static, id="later")])],
            instructions=draw.choice([None, "Be brief.", lambda run: f"Serve {run.deps.name}."]),
            output_type=draw.choice([str, Verdict]),
            max_concurrency=draw.choice([None, 1]),
        )
        limits = UsageLimits(request_limit=draw.choice([3, 50, 50]))

        async def ask(prompt):
            usage, deps = RunUsage(), Customer(name=prompt, key="k" * 5)
            try:
                output = (
                    await agent.run(prompt, deps=deps, usage=usage, usage_limits=limits)
                ).output
            except (LookupError, UsageLimitExceeded) as error:
                output = f"{type(error).__name__}: {error}"
            return {"output": repr(output), "usage": repr(usage)}

        async def converse(ctx):
            return await asyncio.gather(*map(ask, self.plans))

        return converse


def _paying(note):
    def cap(run: RunContext, payment: Payment):
        payment.number = min(payment.number, 700)

    async def pay(payment: Payment):
        note(f"pay {payment.label.get_secret_value()} {payment.number}")

    return Tool(pay, args_validator=cap)


def _tools(clerk, note):
    def fetch_in_thread(label: str, number: int):
        note(f"fetch {label} {number}")
        return VALUES[number]

    async def fetch(label: str, number: int):
        return fetch_in_thread(label, number)

    async def greet(run: RunContext[Customer], label: str, number: int):
        terms = run.deps.title, run.deps.state["terms"]
        note(f"greet {label} {run.deps.name} {run.deps.key} {len(run.messages)} {terms}")
        run.enqueue(f"Also {number}.")

    async def picky(run: RunContext, label: str, number: int):
        note(f"picky {label} {run.retry}")
        raise ModelRetry(f"not {number}")

    async def delegate(run: RunContext, label: str, number: int):
        return (await clerk.run(f"{label} {number}", usage=run.usage)).output

    async def give_up(run: RunContext, label: str, number: int):
        raise LookupError(await delegate(run, label, number))

    refund = Tool(fetch, name="refund", requires_approval=True)
    consult = Tool(delegate, name="consult", durable=False)
    return fetch, fetch_in_thread, greet, picky, delegate, give_up, refund, consult


if seed := os.environ.get("GENERATED_SEED"):
    _provider = OpenAIProvider(base_url=model_url(), api_key="dummy")
    _ = _provider.client.chat.completions, _provider.client.responses  # Import them before a fork.
    converse = Program(int(seed)).build(_provider, note_call, is_durable=True)
