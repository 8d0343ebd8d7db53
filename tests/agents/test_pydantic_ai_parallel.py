"""Runs and tools side by side: their answers, their limits, and the usage that they share."""

import asyncio
from dataclasses import dataclass

import pytest
from pydantic_ai import (
    AbstractConcurrencyLimiter,
    Agent,
    ConcurrencyLimit,
    ConcurrencyLimiter,
    FunctionToolset,
    RunContext,
    RunUsage,
    Tool,
    UsageLimitExceeded,
    UsageLimits,
)
from pydantic_ai.capabilities import AbstractCapability, Hooks, durable_operation
from pydantic_ai.exceptions import ConcurrencyLimitExceeded
from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel

import fusee
from fusee.testing import Faults, Simulator
from tests.agents.pydantic_ai_worlds import (
    durable,
    outcome_of,
    result_after_every_crash,
    scripted,
    started,
    workflow_of,
)
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.waiting import until

ACT = [("act", {})]


async def echo(messages, info):
    if len(messages) == 1 and any(tool.name == "meet" for tool in info.function_tools):
        return ModelResponse([ToolCallPart("meet", {})])
    return ModelResponse([TextPart(f"about {messages[0].parts[-1].content}")])


async def upper(text: str) -> str:
    return text.upper()


async def delay_a(ctx, request_context):
    """Yield to the loop in one run, as a new version of a capability might."""
    for _ in range(50 * (ctx.prompt == "A")):
        await asyncio.sleep(0)
    return request_context


def reviewer(is_new, **settings):
    """Return an agent without a name. The deploy changes its awaits and its requests."""
    return durable(
        FunctionModel(echo),
        *[Hooks(before_model_request=delay_a)] * is_new,
        name=None,
        toolsets=[FunctionToolset([upper], id="extra")] * is_new,
        model_settings={"temperature": 0.5, "timeout": 60} if is_new else None,
        **settings,
    )


async def answer(agent, prompt, **options):
    return (await agent.run(prompt, **options)).output


def two_agents(is_new):
    first, second = reviewer(is_new), reviewer(False, instructions=f"Version {is_new}.")
    return lambda ctx: asyncio.gather(answer(first, "A"), answer(second, "B"))


def one_agent(is_new):
    agent = reviewer(is_new)
    return lambda ctx: asyncio.gather(answer(agent, "A"), answer(agent, "B", run_id="b"))


def agents_with_steps_in_hooks(is_new):
    async def instructions(run: RunContext) -> str:
        assert await fusee.current_context().step(upper, run.prompt) == run.prompt
        return "Be brief."

    first, second = (reviewer(one, instructions=instructions) for one in (is_new, False))
    return lambda ctx: asyncio.gather(answer(first, "A"), answer(second, "B"))


def agents_that_continue_in_one_turn(is_new):
    async def meet(run: RunContext[asyncio.Barrier]) -> None:
        await run.deps.wait()

    tools, options = [Tool(meet, durable=False)], {"shared": [asyncio.Barrier]}
    agent = reviewer(is_new, tools=tools, options=options)

    def converse(ctx):
        barrier = asyncio.Barrier(2)
        return asyncio.gather(*(answer(agent, prompt, deps=barrier) for prompt in "AB"))

    return converse


async def log_of_a_waiting_run(converse):
    async with started(then_wait(converse)) as (world, run):
        await until(run.journal, lambda journal: journal and journal[-1].name == "end")
    return world.log


def then_wait(converse):
    async def wait(ctx):
        result = await converse(ctx)
        await ctx.wait_for("end")
        return result

    return wait


@pytest.mark.parametrize("deploy", [(False, True), (True, False)], ids=["adds", "removes"])
@pytest.mark.parametrize(
    "program", [two_agents, one_agent, agents_with_steps_in_hooks, agents_that_continue_in_one_turn]
)
@in_loop
async def test_each_run_keeps_its_answers_when_a_deploy_changes_tools_and_settings(program, deploy):
    old, new = map(program, deploy)
    log = await log_of_a_waiting_run(old)

    async with opened(workflow_of(then_wait(new)), log=log) as later:
        run = later.engine.get("chat", "chat")
        await run.signal("end")

        assert await later.finish(run.result()) == ["about A", "about B"]


@pytest.mark.since_level(6, "a run whose inputs have moved is held")
@pytest.mark.parametrize("is_parallel", [False, True])
@in_loop
async def test_a_run_is_held_if_its_own_code_swaps_the_prompts(is_parallel):
    agent, prompts = reviewer(False), ["A", "B"]

    async def converse(ctx):
        answers = (answer(agent, prompt) for prompt in prompts)
        return await asyncio.gather(*answers) if is_parallel else [await one for one in answers]

    log = await log_of_a_waiting_run(converse)
    prompts.reverse()
    async with opened(workflow_of(then_wait(converse)), log=log) as later:
        run = later.engine.get("chat", "chat")
        await run.signal("end")
        await later.settle()

        assert (await run.describe()).held == "moved-input"


class Gauge:
    def __init__(self):
        self.now = self.most = 0

    async def act(self) -> str:
        self.now += 1
        self.most = max(self.most, self.now)
        try:
            await asyncio.sleep(1)
        finally:
            self.now -= 1
        return "done"


class OwnLimiter(AbstractConcurrencyLimiter):
    def __init__(self):
        self.lock = asyncio.Lock()

    async def acquire(self, source):
        await self.lock.acquire()

    def release(self):
        self.lock.release()


def outcomes_of_three_workflows(agent, **settings):
    chat = workflow_of(agent)

    async def scenario(sim):
        runs = [sim.engine.run(chat, name) for name in "abc"]
        return await asyncio.gather(*runs, return_exceptions=True)

    return Simulator([chat], **settings).run(scenario)


@pytest.mark.parametrize(
    ("limits", "most"),
    [
        (lambda: {"max_concurrency": 1}, 2),
        (lambda: {"max_concurrency": 2}, 4),
        (lambda: {"max_concurrency": OwnLimiter()}, 2),
        (lambda: {"max_tool_concurrency": 1}, 3),
        (lambda: {"max_tool_concurrency": ConcurrencyLimiter(1)}, 1),
    ],
)
def test_a_limit_of_an_agent_holds_across_workflows(limits, most):
    gauge = Gauge()
    agent = durable(scripted(ACT * 2), tools=[gauge.act], **limits())

    assert outcomes_of_three_workflows(agent) == ["got ['done', 'done']"] * 3
    assert gauge.most == most


def test_crashes_and_evictions_lose_no_slot():
    agent = durable(scripted(ACT), tools=[Gauge().act], max_concurrency=1)

    outcomes = outcomes_of_three_workflows(agent, seed=1, faults=Faults(crash=0.3, evict=0.5))

    assert outcomes == ["got ['done']"] * 3


def test_a_full_queue_refuses_only_a_run_that_has_not_begun():
    limit = ConcurrencyLimit(1, max_queued=0)

    async def pause() -> None:
        await asyncio.sleep(1)

    tools = [Tool(pause, durable=False), Gauge().act]
    agent = durable(scripted([("pause", {})], ACT), tools=tools, max_concurrency=limit)

    async def converse(ctx):
        await ctx.sleep({"a": 0, "b": 0.5, "c": 1.7}[ctx.info.id])
        return await answer(agent, "go")

    *begun, late = outcomes_of_three_workflows(converse)

    assert begun == ["got [None, 'done']"] * 2
    assert isinstance(late.__cause__, ConcurrencyLimitExceeded)


@in_loop
async def test_the_limited_runs_of_one_workflow_follow_each_other():
    agent = durable(scripted([("upper", {"text": "a"})]), tools=[upper], max_concurrency=1)

    _, steps = await outcome_of(lambda ctx: asyncio.gather(answer(agent, "A"), answer(agent, "B")))

    assert [step.name for step in steps] == [
        "helper.model",
        "helper.tool.upper",
        "helper.model",
    ] * 2


@pytest.mark.parametrize("calls", [1, 3])
@in_loop
async def test_the_sub_agents_of_parallel_tools_share_one_limit(calls):
    sent, limits, one_at_a_time = [], UsageLimits(request_limit=6), asyncio.Lock()
    clerk = Agent(scripted(seen=sent))

    async def act(run: RunContext) -> None:
        while True:
            async with one_at_a_time:
                await clerk.run("more", usage=run.usage, usage_limits=limits)

    agent = durable(scripted(ACT * calls, seen=sent), tools=[act])

    async def converse(ctx):
        with pytest.raises(UsageLimitExceeded):
            await agent.run("go", usage=(usage := RunUsage()), usage_limits=limits)
        return repr(usage)

    usage, _ = await outcome_of(converse)

    assert len(sent) == 6
    assert usage == await converse(None) == await result_after_every_crash(converse)


@pytest.mark.parametrize("error", [KeyError("order"), fusee.RetryAfter(0.01, "busy")])
@in_loop
async def test_the_usage_of_each_failed_attempt_counts(error):
    async def act(run: RunContext) -> None:
        run.usage.incr(RunUsage(requests=10, details={"pages": 1}))
        raise error

    retry = fusee.Retry(2, initial="10ms")
    agent = durable(scripted(ACT), tools=[act], options={"tool_retry": retry})

    async def converse(ctx):
        with pytest.raises(type(error)):
            await agent.run("go", usage=(usage := RunUsage()))
        return usage.requests, usage.details

    assert (await outcome_of(converse))[0] == (21, {"pages": 2})


@in_loop
async def test_the_usage_of_parallel_operations_of_a_capability_counts_once():
    @dataclass
    class Screening(AbstractCapability):
        id: str = "screening"

        async def before_run(self, ctx):
            await asyncio.gather(self.screen(ctx), self.screen(ctx))

        @durable_operation("screen")
        async def screen(self, ctx: RunContext) -> None:
            ctx.usage.requests += 10

    agent = durable(scripted(), Screening())

    async def converse(ctx):
        return (await agent.run("go")).usage.requests

    assert await result_after_every_crash(converse) == 21
