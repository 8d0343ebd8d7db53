"""Which nodes a checkpoint leads to."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING, Any, cast

from langgraph.checkpoint.serde.types import TASKS
from langgraph.constants import START
from langgraph.pregel import Pregel
from langgraph.types import Send

if TYPE_CHECKING:
    from collections.abc import Iterable

    from langgraph.checkpoint.base import Checkpoint

Graph = Pregel[Any, Any, Any, Any]


def path_of(namespace: str) -> list[str]:
    """Return the nodes that lead to a namespace, such as "team:ID|writer:ID"."""
    return [part.partition(":")[0] for part in namespace.split("|") if part]


def name_of(namespace: str, node: str) -> str:
    """Return the name of a node for people, such as "team/writer"."""
    return "/".join([*path_of(namespace), node])


class Graphs:
    """A graph, and those of its subgraphs that LangGraph can find without running it."""

    def __init__(self, root: Graph) -> None:
        self._root = root

    def at(self, namespace: str) -> Graph | None:
        """Return the graph that writes to a namespace."""
        return self._subgraphs.get("|".join(path_of(namespace))) if namespace else self._root

    @cached_property
    def _subgraphs(self) -> dict[str, Graph]:
        found: Iterable[tuple[str, Any]] = cast("Any", self._root).get_subgraphs(recurse=True)
        return {path: graph for path, graph in found if isinstance(graph, Pregel)}


def pending_nodes(graph: Graph, checkpoint: Checkpoint) -> tuple[list[str], list[str]]:
    """Return the nodes that run next, and those that wait: a join, or a deferred node."""
    values = checkpoint["channel_values"]
    due = {node for send in values.get(TASKS, ()) for node in nodes_of_write(graph, TASKS, send)}
    waiting: set[str] = set()
    for name, value in values.items():
        for node in graph.trigger_to_nodes.get(name, ()):
            seen = checkpoint["versions_seen"].get(node, {}).get(name)
            if seen != checkpoint["channel_versions"].get(name):
                channel = cast("Any", graph).channels[name]
                if channel.from_checkpoint(value).is_available():
                    due.add(node)
                elif value != channel.checkpoint():
                    waiting.add(node)
    return sorted(due - {START}), sorted(waiting)


def nodes_of_write(graph: Graph, channel: str, value: object) -> list[str]:
    """Return the nodes that a task's write will start."""
    if isinstance(value, Send):
        return [value.node] if value.node in graph.nodes else []
    return list(graph.trigger_to_nodes.get(channel, ()))
