"""`run_graph`, and the threads that a run's code rebuilds from the results of its steps."""

from __future__ import annotations

import asyncio
import copy
import dataclasses
import zlib
from typing import TYPE_CHECKING, Any, cast
from weakref import WeakKeyDictionary

import msgspec
from langchain_core.messages import BaseMessage
from langgraph.checkpoint.serde.types import INTERRUPT
from langgraph.pregel import Pregel
from langgraph.types import Command

from fusee.base.errors import NonDeterminism
from fusee.integrations.langgraph.patches import OUTPUT, QUESTIONS, ROOT, apply_patch, copy_of
from fusee.integrations.langgraph.step import Invocation, Returned, advance
from fusee.loop.evict import Evicted
from fusee.record.delta import BadDelta
from fusee.sdk.context import Context
from fusee.sdk.streams import Stream

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from langchain_core.runnables import RunnableConfig
    from langgraph.types import Interrupt

    from fusee.integrations.langgraph.patches import Key, Thread

_decode_returned = msgspec.msgpack.Decoder(Returned).decode


@dataclasses.dataclass
class _Conversation:
    """A thread in workflow code. Its calls take turns."""

    thread: Thread
    lock: asyncio.Lock = dataclasses.field(default_factory=asyncio.Lock)

    def load(self, key: Key, invocation: Invocation) -> Any:
        data = self.thread.get(ROOT, {}).get(key)
        return _decode_returned(data).load(invocation.graph) if data else []


@dataclasses.dataclass
class _RunMemory:
    named: dict[str, _Conversation] = dataclasses.field(default_factory=dict[str, _Conversation])
    last_output: bytes = b""
    """The input of a call without a thread often repeats this, and is stored as a difference."""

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
    async with conversation.lock:
        while True:
            await _run_step(ctx, invocation, conversation, given)
            questions: list[Interrupt[Any]] = conversation.load(QUESTIONS, invocation)
            if not questions or on_interrupt is None:
                break
            answers = {one.id: copy.deepcopy(await on_interrupt(one)) for one in questions}
            given = Command(resume=answers)
    if thread_id is None:
        memory.last_output = conversation.thread[ROOT][OUTPUT]
    output = conversation.load(OUTPUT, invocation)
    if questions:
        state = cast("dict[str, Any]", output) if isinstance(output, dict) else {}
        return {**state, INTERRUPT: questions}
    return output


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
    if answer is None or len(questions) > 1:  # LangGraph then demands the IDs.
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
