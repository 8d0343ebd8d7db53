"""Graphs of each kind. Each node notes its effect, and each answer names its question.

The logs in `fixtures` must replay on these programs, so add programs, but do not change them.
"""

import asyncio
import operator
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Annotated, Any, TypedDict

from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, AIMessageChunk, BaseMessage
from langchain_core.outputs import ChatGeneration, ChatGenerationChunk, ChatResult
from langchain_core.runnables import RunnableLambda
from langchain_core.tools import tool
from langgraph.channels.delta import DeltaChannel
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.func import entrypoint, task
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.types import Command, Send, interrupt

from fusee.integrations.langgraph import run_graph

THREAD = {"configurable": {"thread_id": "t"}}
listeners: list[Callable[[str], object]] = []


def effect(label):
    for listener in listeners:
        listener(label)
    return label


class State(TypedDict):
    done: Annotated[list[str], operator.add]


def node(label):
    async def run(state):
        return {"done": [effect(label)]}

    return run


def sync_node(label):
    return lambda state: {"done": [effect(label)]}


def counting(state):
    return {"done": [effect(f"count {len(state['done'])}")]}


def asking(*questions):
    async def run(state):
        return {"done": [effect("+".join(f"{one}={interrupt(one)}" for one in questions))]}

    return run


def sequence(schema=State, options=None, /, **nodes):
    graph = StateGraph(schema).add_sequence(list(nodes.items()))
    return graph.add_edge(START, next(iter(nodes))).compile(**(options or {}))


def answer_to(question):
    if isinstance(question.value, dict):
        return {"decisions": [{"type": "approve"} for _ in question.value["action_requests"]]}
    return question.value.upper()


class Model(BaseChatModel):
    """Calls the tool `pay` for each amount in the prompt, and then repeats what it has returned."""

    label: str = "model"

    @property
    def _llm_type(self):
        return "scripted"

    def bind_tools(self, tools, **options):
        return self

    def _reply(self, messages):
        effect(f"{self.label} {len(messages)}")
        if messages[-1].type == "tool":
            return AIMessage(" and ".join(one.text for one in messages if one.type == "tool"))
        name, *amounts = messages[-1].text.split()
        calls = [{"name": name, "args": {"amount": int(one)}, "id": f"c{one}"} for one in amounts]
        return AIMessage("Let me see. ", tool_calls=calls)

    def _generate(self, messages, stop=None, run_manager=None, **options):
        return ChatResult(generations=[ChatGeneration(message=self._reply(messages))])

    async def _agenerate(self, messages, stop=None, run_manager=None, **options):
        return self._generate(messages)

    async def _astream(self, messages, stop=None, run_manager=None, **options):
        reply = self._reply(messages)
        for start in range(0, len(reply.text), 8):
            yield ChatGenerationChunk(message=AIMessageChunk(reply.text[start : start + 8]))
            await asyncio.sleep(0)
        yield ChatGenerationChunk(message=AIMessageChunk("", tool_calls=reply.tool_calls))


@tool
async def pay(amount: int) -> str:
    """Pay an amount."""
    return effect(f"paid {amount}")


@tool("pay")
def pay_in_a_runnable(amount: int) -> str:
    """Pay an amount."""
    return RunnableLambda(lambda amount: effect(f"paid {amount}")).invoke(amount)


clerk = create_agent(Model(label="clerk", tags=["nostream"]), [pay])


@tool
async def delegate(amount: int) -> str:
    """Have a clerk pay an amount."""
    return (await clerk.ainvoke({"messages": [("user", f"pay {amount}")]}))["messages"][-1].text


@task
async def double(number):
    effect(f"double {number}")
    return 2 * number


@entrypoint()
async def functional(number):
    first = await double(number)
    answer = interrupt("sure")
    return [first, answer, *await asyncio.gather(double(first), double(first + 1))]


def fan_out():
    graph = StateGraph(State).add_node("total", node("total"))
    graph.add_node("part", lambda number: {"done": [effect(f"part {number}")]})
    graph.add_conditional_edges(START, lambda _: [Send("part", number) for number in range(3)])
    return graph.add_edge("part", "total").compile()


def branches(left, right):
    graph = StateGraph(State).add_node("left", left).add_node("right", right)
    graph.add_node("join", node("join")).add_edge(START, "left").add_edge(START, "right")
    return graph.add_edge(["left", "right"], "join").compile()


def one_tool_node():
    async def think(state):
        return {"messages": [await Model().ainvoke(state["messages"])]}

    return sequence(MessagesState, think=think, tools=ToolNode([pay_in_a_runnable]), again=think)


def extend(value, writes):
    return [*value, *(item for write in writes for item in write)]


class DeltaState(TypedDict):
    done: Annotated[list[str], DeltaChannel(extend, snapshot_frequency=3)]


def routed():
    async def route(state):
        count = len(state["done"])
        return Command(
            update={"done": [effect(f"route {count}")]}, goto=END if count > 2 else "route"
        )

    return StateGraph(State).add_node(route).add_edge(START, "route").compile()


inner = sequence(x=node("x"), first=asking("one"), second=asking("two"), y=node("y"))
sync_inner = sequence(x=sync_node("x"), y=sync_node("y"))


async def blocks_the_loop(state):
    return sync_inner.invoke({"done": []})


async def calls_a_hidden_subgraph(_):
    return await sequence(State, {"interrupt_before": ["b"]}, **ABC).ainvoke({"done": []})


@dataclass
class Program:
    """A graph with its input. `more` has the inputs of further calls on the same thread."""

    graph: Any
    input: Any = field(default_factory=lambda: {"done": []})
    parallel: tuple[str, ...] = ()
    """The effects that a crash in one of them may repeat."""
    more: tuple[Any, ...] = ()
    text: str = ""

    async def plain(self):
        """Return the outputs that LangGraph gives with its own checkpointer."""
        graph, outputs = self.graph.copy({"checkpointer": InMemorySaver()}), []
        for given in (self.input, *self.more):
            output = await graph.ainvoke(given, THREAD)
            while not self.more and isinstance(output, dict) and "__interrupt__" in output:
                answers = {one.id: answer_to(one) for one in output["__interrupt__"]}
                output = await graph.ainvoke(Command(resume=answers), THREAD)
            outputs.append(comparable(output))
        return outputs

    async def durable(self, ctx, tokens=None):
        async def on_interrupt(question):
            await ctx.sleep(0.001)
            return answer_to(question)

        if not self.more:
            options = {"on_interrupt": on_interrupt, "tokens": tokens}
            return [comparable(await run_graph(ctx, self.graph, self.input, **options))]
        return [
            comparable(await run_graph(ctx, self.graph, given, THREAD, tokens=tokens))
            for given in (self.input, *self.more)
        ]


def comparable(output):
    if isinstance(output, dict):
        return {
            name: [one.value for one in value] if name == "__interrupt__" else comparable(value)
            for name, value in output.items()
        }
    if isinstance(output, list):
        return [comparable(item) for item in output]
    return f"{output.type}: {output.text}" if isinstance(output, BaseMessage) else output


def prompt(text):
    return {"messages": [("user", text)]}


ABC = {"a": node("a"), "b": node("b"), "c": node("c")}
PAID = "Let me see. paid 1 and paid 2"
BOTH = ("paid 1", "paid 2")
APPROVAL = HumanInTheLoopMiddleware({"pay": True})

PROGRAMS = {
    "chain": Program(sequence(**ABC)),
    "sync nodes": Program(sequence(a=sync_node("a"), b=sync_node("b"), c=sync_node("c"))),
    "commands": Program(routed()),
    "send": Program(fan_out(), parallel=("part 0", "part 1", "part 2")),
    "join": Program(branches(node("l"), sync_node("r")), parallel=("l", "r")),
    "two questions in a node": Program(sequence(a=node("a"), b=asking("one", "two"), c=node("c"))),
    "parallel questions": Program(
        branches(asking("one"), asking("two")), parallel=("one=ONE", "two=TWO")
    ),
    "subgraph": Program(sequence(a=node("a"), inner=inner, c=node("c"))),
    "subgraph with plain answers": Program(
        sequence(inner=inner), more=(Command(resume="ONE"), Command(resume="TWO"))
    ),
    "two plain answers in a node": Program(
        sequence(a=asking("one", "two"), b=node("b")),
        more=(Command(resume="ONE", update={"done": ["edited"]}), Command(resume="TWO")),
    ),
    "sync subgraph": Program(
        sequence(a=node("a"), inner=lambda _: sync_inner.invoke({"done": []}), c=node("c"))
    ),
    "sync subgraph on the loop": Program(
        sequence(a=node("a"), inner=blocks_the_loop, c=node("c")), parallel=("x", "y")
    ),
    "subgraph with memory": Program(
        sequence(inner=sequence(State, {"checkpointer": True}, x=counting)),
        more=({"done": ["again"]},),
    ),
    "subgraphs without a checkpointer": Program(
        sequence(
            a=node("a"),
            inner=sequence(State, {"checkpointer": False}, b=node("b")),
            other=lambda _: sequence(State, {"checkpointer": False}, c=sync_node("c")).invoke(
                {"done": []}
            ),
        )
    ),
    "breakpoint before": Program(sequence(State, {"interrupt_before": ["b"]}, **ABC), more=(None,)),
    "breakpoint after": Program(
        sequence(State, {"interrupt_after": ["a", "b"]}, **ABC),
        more=(Command(update={"done": ["edited"]}), None),
    ),
    "breakpoint in a subgraph": Program(
        sequence(x=node("x"), inner=sequence(State, {"interrupt_before": ["b"]}, **ABC)),
        more=(None,),
    ),
    "breakpoint in a hidden subgraph": Program(
        sequence(x=node("x"), inner=RunnableLambda(calls_a_hidden_subgraph)), more=(None,)
    ),
    "delta channel": Program(
        sequence(DeltaState, **ABC, d=asking("one"), e=node("e"), f=node("f"), g=node("g")),
        {"done": ["input"]},
        more=(Command(resume="ONE", update={"done": ["edited"]}),),
    ),
    "functional": Program(functional, 1, parallel=("double 2", "double 3")),
    "agent": Program(create_agent(Model(), [pay]), prompt("pay 1 2"), BOTH, text=PAID),
    "tools in one node": Program(one_tool_node(), prompt("pay 1 2"), BOTH, text=PAID),
    "approval": Program(
        create_agent(Model(), [pay], middleware=[APPROVAL]), prompt("pay 1 2"), BOTH, text=PAID
    ),
    "subagent": Program(
        create_agent(Model(), [delegate]), prompt("delegate 1"), text="Let me see. paid 1"
    ),
    "chat": Program(
        create_agent(Model(), [pay]),
        prompt("pay 1"),
        more=(prompt("pay 2"),),
        text="Let me see. paid 1Let me see. paid 1 and paid 2",
    ),
}
