"""Find out whether the graph of today's code can go on with a stored thread (LG-8)."""

from langgraph.checkpoint.serde.types import ERROR, INTERRUPT, RESUME
lazy from langgraph.checkpoint.serde.base import SerializerProtocol

from fusee.integrations.langgraph.entries import head_of, values_of, writes_of
from fusee.integrations.langgraph.nodes import (
    Graphs,
    edges_digest,
    inputs_digest,
    name_of,
    unreadable_state,
)
lazy from fusee.integrations.langgraph.patches import Thread

_ADVICE = "roll back, and release the change as a new version of the workflow"


def find_obstacle(
    thread: Thread, graphs: Graphs, serde: SerializerProtocol
) -> tuple[str, str] | None:
    """Return the code of a diagnostic and a text that continues "the graph", if there is one."""
    missing: set[str] = set()
    change = ""
    for namespace in sorted(thread):
        head, graph = head_of(thread, namespace), graphs.at(namespace)
        if head is None or graph is None:
            continue
        writes = [(key, entry) for key, entry in writes_of(thread, namespace) if key[0] == head.id]
        needed = {*head.due, *head.waiting, *(n for _, one in writes for n in one.starts)}
        missing.update(name_of(namespace, node) for node in needed - graph.nodes.keys())
        finished = {key[1] for key, _ in writes if key[3] not in (ERROR, INTERRUPT, RESUME)}
        is_half_done = head.waiting or (finished and len(finished) != len(head.due) + head.repeats)
        if is_half_done and head.edges not in (0, edges_digest(graph, head.due)):
            names = ", ".join(repr(name_of(namespace, node)) for node in head.due)
            change = f"has other edges or middleware after {names}, which are half done"
        elif head.inputs not in (0, inputs_digest(graph, head.due)) and not head.rebuilt:
            values = values_of(thread, namespace, head, serde)
            if node := unreadable_state(graph, head.due, values):
                change = f"has a type at {name_of(namespace, node)!r} that refuses the stored state"
    if missing:
        return "graph-node-missing", (
            f"must go on at {', '.join(map(repr, sorted(missing)))}, but has no such node; roll"
            " back, and keep the node until its open runs have passed it"
        )
    return ("graph-changed", f"{change}; {_ADVICE}") if change else None
