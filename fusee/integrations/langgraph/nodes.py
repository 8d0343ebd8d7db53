"""Which nodes a checkpoint leads to."""

import zlib
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import cached_property, lru_cache
from typing import Any, cast

from langgraph.checkpoint.serde.types import TASKS
from langgraph.constants import START
from langgraph.pregel import Pregel
from langgraph.types import Send
from pydantic import BaseModel, PydanticUserError
lazy from langgraph.checkpoint.base import Checkpoint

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


def edges_digest(graph: Graph, nodes: Iterable[str]) -> int:
    """Return a checksum of the edges that leave some nodes. It is part of the stored format."""
    builder: Any = getattr(graph, "builder", None)
    if builder is None:
        return 0
    sources = set(nodes)
    edges = [f"{start}>{end}" for start, end in builder.edges if start in sources]
    edges += [f"{sorted(all_)}>{end}" for all_, end in builder.waiting_edges if sources & {*all_}]
    for node in sources & builder.nodes.keys():
        branches = builder.branches.get(node, {}).values()
        targets = [end for branch in branches if branch.ends for end in branch.ends.values()]
        edges += [f"{node}?{end}" for end in (*targets, *(builder.nodes[node].ends or ()))]
    return zlib.crc32(repr(sorted(edges)).encode()) + 1


def inputs_digest(graph: Graph, nodes: Iterable[str]) -> int:
    """Return a checksum of the fields that some nodes read. It is part of the stored format."""
    specs = getattr(getattr(graph, "builder", None), "nodes", {})
    schemas = [specs[node].input_schema for node in nodes if node in specs]
    return zlib.crc32(" ".join(map(_fields_text, schemas)).encode()) + 1


@lru_cache(maxsize=256)
def _fields_text(schema: type) -> str:
    names = list(getattr(schema, "__annotations__", ()))
    if issubclass(schema, BaseModel):
        with suppress(PydanticUserError):
            return repr(schema.model_json_schema())
    return repr(names)


def unreadable_state(graph: Graph, nodes: Iterable[str], values: Mapping[str, Any]) -> str:
    """Return the first of some nodes whose type of state refuses these values, or ""."""
    for name in nodes:
        node: Any = graph.nodes.get(name)
        if node is not None and node.mapper is not None:
            try:
                node.mapper({key: values[key] for key in node.channels if key in values})
            except ValueError, TypeError:
                return name
    return ""
