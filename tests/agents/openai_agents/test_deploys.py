"""After a deploy, each recorded answer reaches the agent run that asked."""

import asyncio

import pytest
from agents import (
    Agent,
    AgentHooks,
    GuardrailFunctionOutput,
    ModelSettings,
    RunContextWrapper,
    Runner,
    function_tool,
    input_guardrail,
)
from agents.testing import ModelStep, ScriptedModel, assistant_message

import fusee
from fusee.integrations.openai_agents import DurabilityError, durable
from tests.agents.openai_agents.support import assistant, call, started
from tests.support.waiting import until


@function_tool
def lookup() -> str:
    return "unused"


async def slow_for_a(wrapper, agent):
    for _ in range(50 if wrapper.context == "A" else 0):
        await asyncio.sleep(0)
    return "New instructions."


DEPLOYS = {
    "tool": {"tools": [lookup]},
    "handoff": {"handoffs": [Agent("Billing")]},
    "timeout": {"model_settings": ModelSettings(timeout=600)},
    "instructions": {"instructions": slow_for_a},
}


def reviewer(**fields):
    step = ModelStep.respond(lambda r: [assistant_message(f"about {r.input[0]['content']}")])
    return durable(Agent("Reviewer", model=ScriptedModel([step] * 9), **fields))


async def review(agent, prompt, is_streamed=False):
    if not is_streamed:
        return (await Runner.run(agent, prompt, context=prompt)).final_output
    result = Runner.run_streamed(agent, prompt, prompt)
    async for _ in result.stream_events():
        pass
    return result.final_output


def deploy(old, new, path):
    """Run the old code, and return what the new code makes of its journal, or why it is held."""

    def waiting(code):
        async def wait():
            result = await code()
            await fusee.current_context().wait_for("end")
            return result

        return wait

    async def main():
        async with started(waiting(old), path) as run:
            await until(run.journal, lambda j: j and j[-1].name == "end", every_s=0.002)
        async with started(waiting(new), path) as run:
            await run.signal("end")
            info = await until(
                run.describe, lambda i: i.held or i.status != "running", every_s=0.002
            )
            return info.held_text if info.held else await run.result()

    return asyncio.run(main())


@pytest.mark.parametrize("is_streamed", [False, True])
@pytest.mark.parametrize("change", DEPLOYS)
def test_parallel_agents_of_one_name_keep_their_answers(change, is_streamed, tmp_path):
    def both(a, b):
        return lambda: asyncio.gather(review(a, "A", is_streamed), review(b, "B", is_streamed))

    old = both(reviewer(), reviewer())
    new = both(reviewer(**{"instructions": "New."} | DEPLOYS[change]), reviewer(instructions="New"))

    assert deploy(old, new, tmp_path) == ["about A", "about B"]


def each(agent, prompts):
    return lambda: asyncio.gather(*(review(agent, prompt) for prompt in prompts))


@pytest.mark.parametrize(("old", "new"), [("AB", "AB"), ("AB", "AC"), ("AA", "AC")])
def test_runs_of_one_agent_keep_their_answers_when_its_inputs_change(old, new, tmp_path):
    answers = deploy(each(reviewer(), old), each(reviewer(instructions=slow_for_a), new), tmp_path)

    assert answers == [f"about {prompt}" for prompt in old]


def test_runs_that_the_code_starts_in_another_order_are_held(tmp_path):
    held = deploy(each(reviewer(), "AB"), each(reviewer(instructions="New."), "BA"), tmp_path)

    assert DurabilityError.__name__ in held
    assert "belongs to a parallel run" in held


@pytest.mark.parametrize("change", DEPLOYS)
def test_an_agent_and_its_guardrail_keep_their_answers(change, tmp_path):
    judge = reviewer()

    @input_guardrail
    async def screen(wrapper, agent, prompt):
        return GuardrailFunctionOutput(None, await review(judge, "B") != "about B")

    old, new = (reviewer(input_guardrails=[screen], **more) for more in ({}, DEPLOYS[change]))

    assert deploy(each(old, "A"), each(new, "A"), tmp_path) == ["about A"]


@function_tool(name_override="review")
async def review_tool(wrapper: RunContextWrapper, input: str) -> str:
    return f"about {input}"


def calling(tool, hooks=None, **options):
    calls = [call("review", input=prompt) for prompt in "ABC"]
    agent = durable(assistant(calls, "Done.", tools=[tool], hooks=hooks), **options)

    async def code():
        items = (await Runner.run(agent, "hi", context={})).new_items
        return [item.output for item in items if hasattr(item, "output")]

    return code


@pytest.mark.parametrize("is_agent", [False, True])
def test_parallel_calls_of_one_tool_keep_their_results(is_agent, tmp_path):
    class SlowForA(AgentHooks):
        async def on_tool_start(self, context, agent, tool):
            for _ in range(50 * ("A" in context.tool_arguments)):
                await asyncio.sleep(0)

    tool = reviewer().as_tool("review", "") if is_agent else review_tool

    outputs = deploy(calling(tool), calling(tool, SlowForA()), tmp_path)

    assert outputs == ["about A", "about B", "about C"]


def test_a_deploy_may_let_tools_take_turns(tmp_path):
    outputs = deploy(calling(review_tool), calling(review_tool, sequential_tools=True), tmp_path)

    assert outputs == ["about A", "about B", "about C"]
