"""A shop's support agent, and the workflow that holds one chat with it."""

import os
from dataclasses import dataclass
from typing import Any, Literal

import agents
import openai
from agents import Agent, OpenAIChatCompletionsModel, RunHooks, Runner, RunResult, ToolApprovalItem

import fusee
from fusee.integrations.openai_agents import durable

from .tools import look_up_order, read_refund_policy, refund_order


@dataclass
class Event:
    """What the page shows between the model's words."""

    kind: Literal["question", "tool", "approval", "approved", "rejected", "done", "error"]
    text: str = ""
    id: str = ""


@dataclass
class Decision:
    """The user's answer to the approval with this ID."""

    id: str
    is_approved: bool


questions = fusee.Signal[str]("question")
decisions = fusee.Signal[Decision]("decision")
# Both name one stream, so the page gets words and events in the order in which they happened.
tokens = fusee.Stream[str]("chat")
events = fusee.Stream[Event]("chat")

agents.set_tracing_disabled(True)  # The SDK would upload every conversation to OpenAI.
client = openai.AsyncOpenAI(
    base_url=os.environ["AGENT_MODEL_URL"], api_key=os.environ.get("AGENT_API_KEY") or "none"
)
agent = Agent(
    name="support",
    instructions="You help the customers of a tea shop. Check the order and the policy first.",
    model=OpenAIChatCompletionsModel(os.environ["AGENT_MODEL"], client),
    tools=[look_up_order, read_refund_policy, refund_order],
)
durable(agent, tokens=tokens, timeout="5m")


@fusee.workflow
async def chat(ctx: fusee.Context) -> None:
    """Answer one question after the other. While it waits, the run needs no memory."""
    history: list[Any] = []
    while True:
        question = await ctx.wait_for(questions)
        await events.write(Event("question", question))
        try:
            result = await answer(ctx, [*history, {"role": "user", "content": question}])
        except (openai.APIError, agents.AgentsException, TimeoutError) as error:
            # The error's text is for operators, who find it in the journal.
            await events.write(Event("error", f"The model gave no answer: {type(error).__name__}"))
        else:
            history = result.to_input_list()
            await events.write(Event("done", result.final_output))


async def answer(ctx: fusee.Context, history: list[Any]) -> RunResult:
    """Run the agent to its answer. It stops before each call that needs an approval."""
    result = await Runner.run(agent, history, hooks=ShowTools())
    while result.interruptions:
        state = result.to_state()
        for call in state.get_interruptions():
            if await is_approved(ctx, call):
                state.approve(call)
            else:
                state.reject(call)
        result = await Runner.run(agent, state, hooks=ShowTools())
    return result


async def is_approved(ctx: fusee.Context, call: ToolApprovalItem) -> bool:
    """Ask the user, and wait for as long as that takes."""
    approval_id = ctx.uuid4().hex
    await events.write(Event("approval", f"{call.name} {call.arguments}", approval_id))
    decision = await ctx.wait_for(decisions)
    while decision.id != approval_id:  # A late click must not approve another call.
        decision = await ctx.wait_for(decisions)
    await events.write(Event("approved" if decision.is_approved else "rejected", id=approval_id))
    return decision.is_approved


class ShowTools(RunHooks[Any]):
    """Tells the page about each tool call. Hooks are workflow code, so a replay writes nothing."""

    async def on_tool_end(self, context: Any, agent: Any, tool: agents.Tool, result: Any) -> None:
        await events.write(Event("tool", f"{tool.name}: {result}"))
