"""`run_graph`, and the threads that a run's code rebuilds from the results of its steps."""

import asyncio
import copy
import dataclasses
import weakref
import zlib
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, cast
from weakref import WeakKeyDictionary

import msgspec
from langchain_core.messages import BaseMessage
from langgraph.checkpoint.serde.types import INTERRUPT
from langgraph.errors import GraphRecursionError
from langgraph.pregel import Pregel
from langgraph.types import Command, Interrupt
lazy from langchain_core.runnables import RunnableConfig

from fusee.base.diagnostics.entry import Finding
from fusee.base.diagnostics.policy import DiagnosticHold
from fusee.base.errors import NonDeterminism
from fusee.integrations.langgraph.deploys import find_obstacle
from fusee.integrations.langgraph.nodes import Graphs
from fusee.integrations.langgraph.patches import (
    OUTPUT,
    QUESTIONS,
    ROOT,
    Key,
    Thread,
    apply_patch,
    copy_of,
)
from fusee.integrations.langgraph.step import Invocation, Returned, advance, loading_serde
from fusee.loop.evict import Evicted
from fusee.record.delta import BadDelta
from fusee.sdk.context import Context
from fusee.sdk.streams import Stream
lazy from fusee.sdk.activation import Activation
lazy from fusee.sdk.retry import Retry

_decode_returned = msgspec.msgpack.Decoder(Returned).decode


@dataclasses.dataclass(eq=False)
class _Conversation:
    """A thread in workflow code. Its calls take turns."""

    thread: Thread
    lock: asyncio.Lock = dataclasses.field(default_factory=asyncio.Lock)
    invocation: Invocation | None = None
    """The arguments of the call that has changed the thread last."""

    def load(self, key: Key, invocation: Invocation) -> Any:
        data = self.thread.get(ROOT, {}).get(key)
        return _decode_returned(data).load(invocation.graph) if data else []

    def state(self, invocation: Invocation) -> Any:
        """Return the graph's output, and the interrupts at which it waits."""
        output, questions = self.load(OUTPUT, invocation), self.load(QUESTIONS, invocation)
        if not questions:
            return output
        state = cast("dict[str, Any]", output) if isinstance(output, dict) else {}
        return {**state, INTERRUPT: questions}

    def find_obstacle(self) -> tuple[str, str] | None:
        """Return why the graph could not go on with this thread."""
        if self.invocation is None:
            return None
        graph, allowed = self.invocation.graph, _decode_returned(self.thread[ROOT][OUTPUT]).allowed
        return find_obstacle(self.thread, Graphs(graph), loading_serde(graph, allowed))


@dataclasses.dataclass
class _RunMemory:
    named: dict[str, _Conversation] = dataclasses.field(default_factory=dict[str, _Conversation])
    last_output: bytes = b""
    """The input of a call without a thread often repeats this, and is stored as a difference."""

    newest: _Conversation | None = None
    unfinished: list[_Conversation] = dataclasses.field(default_factory=list[_Conversation])
    """The threads of the calls that have not returned."""

    def conversation(self, thread_id: object) -> _Conversation:
        if thread_id is not None:
            return self.named.setdefault(str(thread_id), _Conversation({}))
        return _Conversation({ROOT: {OUTPUT: self.last_output}} if self.last_output else {})


_MEMORIES = WeakKeyDictionary[object, _RunMemory]()
"""By the event loop of a run's code, which each replay replaces."""


async def run_graph(
    ctx: Context,
    graph: Pregel[Any, Any, Any, Any],
    input: Any,
    config: RunnableConfig | None = None,
    *,
    context: Any = None,
    on_interrupt: Callable[[Interrupt[Any]], Awaitable[Any]] | None = None,
    tokens: Stream[str] | None = None,
) -> Any:
    """Run a compiled graph durably, and return what its `ainvoke` would.

    One step runs the graph up to its next interrupt. If that step is called again, it goes on from
    the last checkpoint. The graph's code need not be deterministic.

    Args:
        ctx: The workflow's context. Its options, such as `retry` and `timeout`, apply to each step.
        graph: A compiled graph, an agent of LangChain's `create_agent`, or an `entrypoint`.
        input: The graph's input. To resume a thread, pass a `Command` or None.
        config: The graph's configuration. The calls of one run that have the same `thread_id`
            share a thread. Without one, each call has a new thread.
        context: The graph's runtime context. Like `config`, it is not recorded.
        on_interrupt: Workflow code that returns the answer to an `Interrupt`. It gets one at a
            time. Without it, the call returns the interrupts under the key `"__interrupt__"`.
        tokens: The stream that gets the text of the graph's chat models.

    Raises:
        TypeError: If an argument has the wrong type, or `ctx` has the option `pool`.
        ValueError: If the call resumes without a `thread_id`, or names a `checkpoint_id`.
    """
    _check_types(ctx, graph, tokens)
    configurable = {**(graph.config or {}).get("configurable", {}), **_configurable_of(config)}
    thread_id = configurable.get("thread_id")
    _check_thread(input, thread_id, configurable.get("checkpoint_id"))
    named = {"thread_id": ctx.info.id if thread_id is None else thread_id}
    config = {**(config or {}), "configurable": {**_configurable_of(config), **named}}
    invocation = Invocation(graph, config, context, tokens)
    memory = _MEMORIES.setdefault(asyncio.get_running_loop(), _RunMemory())
    conversation = memory.conversation(thread_id)
    given: Any = copy.deepcopy(input)  # A node may change it, and a replay runs no node.
    activation = ctx._activation  # pyright: ignore[reportPrivateUsage]
    if activation.run_state.viewing:
        activation.check_steps = partial(_check_threads, weakref.proxy(activation))
    async with conversation.lock:
        memory.unfinished.append(conversation)
        try:
            while True:
                await _run_step(ctx, invocation, conversation, given)
                conversation.invocation, memory.newest = invocation, conversation
                questions: list[Interrupt[Any]] = conversation.load(QUESTIONS, invocation)
                if not questions or on_interrupt is None:
                    break
                answers = {one.id: copy.deepcopy(await on_interrupt(one)) for one in questions}
                given = Command(resume=answers)
        finally:
            memory.unfinished.remove(conversation)
    if thread_id is None:
        memory.last_output = conversation.thread[ROOT][OUTPUT]
    return conversation.state(invocation)


def graph_state(ctx: Context, thread_id: object = None) -> Any:
    """Return the state of a graph at its latest interrupt, breakpoint or end, or else None.

    It has the form of `run_graph`'s result. Call it in `on_interrupt`, or in a query's handler.

    Args:
        ctx: The workflow's context.
        thread_id: The thread. The default is the one in which a graph has stopped last.
    """
    memory = _MEMORIES.get(ctx._activation.loop, _RunMemory())  # pyright: ignore[reportPrivateUsage]
    conversation = memory.newest if thread_id is None else memory.named.get(str(thread_id))
    if conversation is None or conversation.invocation is None:
        return None
    return conversation.state(conversation.invocation)


def _check_threads(activation: Activation) -> None:
    """Fail the deploy check for a thread that waits, and that its graph could not resume (LG-8)."""
    memory, machine, run = _MEMORIES[activation.loop], activation.machine, activation.run_state
    for conversation in (*memory.unfinished, *memory.named.values()) if run.is_open else ():
        obstacle = conversation.find_obstacle()
        if obstacle is not None and machine.policy.stops(obstacle[0]):
            finding = Finding(
                obstacle[0], f"a graph of run {run.key} {obstacle[1]}", run_key=run.key
            )
            machine.mismatch = machine.mismatch or DiagnosticHold(finding)


def _configurable_of(config: RunnableConfig | None) -> dict[str, Any]:
    """Return what LangGraph takes as configurable. It accepts a `thread_id` at the top too."""
    plain = cast("dict[str, Any]", config or {})
    top = {name: plain[name] for name in ("thread_id", "checkpoint_id") if name in plain}
    return {**plain.get("configurable", {}), **top}


def _check_types(ctx: object, graph: object, tokens: object) -> None:
    if not isinstance(ctx, Context):
        raise TypeError(
            "run_graph() takes the workflow's context first: run_graph(ctx, graph, ...)"
        )
    if not isinstance(graph, Pregel):
        advice = "call its compile()" if hasattr(graph, "compile") else "call it with ctx.step()"
        raise TypeError(f"a {type(graph).__name__} is no compiled graph; {advice}")
    if tokens is not None and not isinstance(tokens, Stream):
        raise TypeError(f'tokens={tokens!r}: pass a stream, such as fusee.Stream[str]("tokens")')
    if ctx._options.pool:  # pyright: ignore[reportPrivateUsage]
        raise TypeError(
            "a graph runs in the process of its workflow, so run_graph() takes no pool; to run it"
            " on other machines, call it in a child workflow of another fleet"
        )


def _check_thread(given: object, thread_id: object, checkpoint_id: object) -> None:
    if checkpoint_id:
        raise ValueError(
            "run_graph() keeps only the newest checkpoint, so it takes no checkpoint_id; to go"
            " back, reset the run"
        )
    if thread_id is None and getattr(given, "resume", None) is not None and type(given) is Command:
        raise ValueError(
            "Command(resume=...) needs the thread that has asked; pass the same"
            ' config={"configurable": {"thread_id": ...}} to both calls, or use on_interrupt='
        )


async def _run_step(
    ctx: Context, invocation: Invocation, conversation: _Conversation, given: Any
) -> None:
    """Run the graph up to its next interrupt, and update the conversation."""
    initial, shown = conversation.thread, _shown(given)
    if isinstance(given, Command):
        given = _addressed(cast("Command[Any]", given), conversation.load(QUESTIONS, invocation))

    async def go_on(input: Any) -> bytes:
        return await advance(invocation, initial, given)

    name = ctx._options.name or "graph"  # pyright: ignore[reportPrivateUsage]
    if (retry := copy.copy(ctx._options.retry)) is not None:  # pyright: ignore[reportPrivateUsage]
        retry.never_on = (*retry.never_on, GraphRecursionError)
        ctx = ctx.options(retry=cast("Retry", retry))
    patch, thread = await ctx.options(read_only=False).step(name, go_on, shown), copy_of(initial)
    try:
        apply_patch(thread, zlib.decompress(patch))
    except BadDelta:
        ctx._activation.machine.mismatch = NonDeterminism(  # pyright: ignore[reportPrivateUsage]
            "a recorded call of run_graph() went on from another thread than the code's does;"
            " restore its thread_id, or release the change as a new version of the workflow"
        )
        raise Evicted from None
    conversation.thread = thread


def _addressed(command: Command[Any], questions: list[Interrupt[Any]]) -> Command[Any]:
    """Return a command whose answer names its question, so that no later one takes it (LG-3)."""
    answer: Any = command.resume
    # At a breakpoint, the answer is for the next question. Of several, LangGraph demands the IDs.
    if answer is None or len(questions) != 1:
        return command
    if isinstance(answer, dict):
        keys = list(cast("dict[object, object]", answer))
        if keys and all(isinstance(key, str) and _is_interrupt_id(key) for key in keys):
            return command
    return dataclasses.replace(command, resume={one.id: answer for one in questions})


def _is_interrupt_id(text: str) -> bool:
    return len(text) == 32 and set(text) <= set("0123456789abcdef")


def _shown(given: object) -> Any:
    """Return an input as plain values for the journal, which shows and compares it, or None."""

    def plain(value: object) -> object:
        if isinstance(value, BaseMessage):  # Its ID may be random.
            return {"role": value.type, "content": value.content}
        dump = getattr(value, "model_dump", None)
        return dump(exclude_defaults=True) if dump else type(value).__name__

    try:
        text = msgspec.json.encode(given, enc_hook=plain, order="deterministic")
        return msgspec.json.decode(text)
    except TypeError, ValueError, RecursionError, OverflowError:
        return None
