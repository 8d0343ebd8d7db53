"""The step that runs a graph until it ends or is interrupted."""

from __future__ import annotations

import copy
import zlib
from contextlib import aclosing
from typing import Any, NamedTuple, cast

import msgspec
from langchain_core.runnables.config import merge_configs
from langgraph.channels import UntrackedValue
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.checkpoint.serde.types import INTERRUPT
from langgraph.types import Command, Interrupt
lazy from langchain_core.runnables import RunnableConfig
lazy from langgraph.checkpoint.serde.base import SerializerProtocol

from fusee.base.errors import StepCancelled
from fusee.integrations.frameworks import diagnose
from fusee.integrations.langgraph.callbacks import CURRENT, Callbacks
from fusee.integrations.langgraph.checkpointer import Checkpointer
from fusee.integrations.langgraph.deploys import find_obstacle
from fusee.integrations.langgraph.drain import Drain
from fusee.integrations.langgraph.nodes import Graph, Graphs
from fusee.integrations.langgraph.patches import (
    HEAD,
    ORIGIN,
    OUTPUT,
    QUESTIONS,
    ROOT,
    Thread,
    copy_of,
    make_patch,
)
from fusee.integrations.langgraph.progress import Progress
from fusee.integrations.langgraph.repairs import Repair, find_repairs, repaired
from fusee.sdk.current import current_step
lazy from fusee.engine.runs.run_state import AttemptState
lazy from fusee.executor.attempt import Attempt
lazy from fusee.sdk.streams import Stream


class Invocation(NamedTuple):
    """The arguments of `run_graph` that all of its steps share."""

    graph: Graph
    config: RunnableConfig
    context: Any
    tokens: Stream[str] | None


class Returned(msgspec.Struct, frozen=True, array_like=True):
    """What a step gives to workflow code. It is part of the stored format."""

    value: tuple[str, bytes]
    allowed: list[tuple[str, ...]]
    repairs: list[Repair] = []

    def load(self, graph: Graph) -> Any:
        """Return a new copy of the value."""
        value = loading_serde(graph, self.allowed).loads_typed(self.value)
        for repair in self.repairs:
            value = repaired(value, repair.path, repair.zone)
        return value


def loading_serde(graph: Graph, allowed: list[tuple[str, ...]]) -> SerializerProtocol:
    """Return the serializer that reads a graph's values outside a call of the graph."""
    saver = BaseCheckpointSaver[int](serde=_serde_of(graph))
    return (saver.with_allowlist(allowed) if allowed else saver).serde


def _serde_of(graph: Graph) -> SerializerProtocol | None:
    """Return the serializer of the checkpointer with which a graph was compiled."""
    return getattr(graph.checkpointer, "serde", None)  # pyright: ignore[reportUnknownMemberType, reportUnknownArgumentType]


async def advance(invocation: Invocation, initial: Thread, given: Any) -> bytes:
    """Run a graph on a thread, or go on where an earlier call stopped; return the patch for it."""
    attempt, graph = cast("Attempt", current_step()), copy.copy(invocation.graph)
    attempt.has_simulated_threads = True
    progress = Progress(attempt, initial)
    await progress.recover()
    thread = copy_of(progress.thread)
    root = thread.setdefault(ROOT, {})
    is_new_input = given is not None and not isinstance(given, Command)
    run_key, _, position = attempt.key.rpartition("/")
    if is_new_input or ORIGIN not in root:
        root[ORIGIN] = position.encode()
    if root.get(HEAD) != initial.get(ROOT, {}).get(HEAD):  # A checkpoint has the input.
        given, is_new_input = None, False
    callbacks = Callbacks(attempt, f"{run_key}/{root[ORIGIN].decode()}", invocation.tokens)
    drain = Drain(attempt, callbacks)
    graphs = Graphs(graph)
    rules = cast("AttemptState", attempt.task).run.facts().rules
    saver = Checkpointer(_serde_of(graph), graphs, thread, progress, callbacks, drain, rules)
    if not is_new_input:
        _hold_if_any(attempt, find_obstacle(thread, graphs, saver.serde))
        saver.show_due_nodes()
    for text in progress.texts:  # The restart marker has made readers drop them (LG-6).
        callbacks.write(text)
    graph.checkpointer = saver
    CURRENT.set(callbacks)
    config = merge_configs(invocation.config, {"callbacks": [callbacks]})
    async with drain.watching():
        output, questions = await _invoke(invocation._replace(graph=graph, config=config), given)
    for key, value in ((OUTPUT, output), (QUESTIONS, questions)):
        stored = saver.serde.dumps_typed(value)
        repairs = list(find_repairs(value)) if rules.stores_exact_graph_outputs else []
        root[key] = msgspec.msgpack.encode(Returned(stored, sorted(saver.allowed), repairs))
    return zlib.compress(make_patch(copy_of(initial), thread), 1)


def _hold_if_any(attempt: Attempt, obstacle: tuple[str, str] | None) -> None:
    if obstacle is not None:
        text = f"the graph of step {attempt.key} {obstacle[1]}"
        diagnose(obstacle[0], text)
        if attempt.task.finding is not None:  # The engine discards this outcome (DG-3).
            raise StepCancelled(text)


async def _invoke(invocation: Invocation, given: Any) -> tuple[Any, list[Interrupt[Any]]]:
    """Return a graph's output and its interrupts."""
    graph: Any = invocation.graph
    output: Any = None
    questions: list[Interrupt[Any]] = []
    # A model streams its answer only if the graph streams messages.
    modes = ["values", *(["messages"] if invocation.tokens else [])]
    events = graph.astream(
        given,
        invocation.config,
        context=invocation.context,
        stream_mode=modes,
        output_keys=graph.output_channels,
        durability="sync",
    )
    async with aclosing(events):
        async for mode, event in events:
            if mode == "values":
                output = event
                if isinstance(event, dict):
                    questions += cast("dict[str, Any]", event).get(INTERRUPT, ())
    if isinstance(output, dict) and not isinstance(graph.output_channels, str):
        output = {
            name: value
            for name, value in cast("dict[str, Any]", output).items()
            if name != INTERRUPT and not isinstance(graph.channels.get(name), UntrackedValue)
        }
    return cast("Any", output), questions
