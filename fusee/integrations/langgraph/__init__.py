"""Durable graphs with LangGraph (docs/reference/langgraph.md, docs/internals/langgraph.md)."""

from fusee.integrations.frameworks import check_version

check_version("langgraph")

from fusee.integrations.langgraph.callbacks import idempotency_key  # noqa: E402
from fusee.integrations.langgraph.workaround import allow_graphs_without_checkpointer  # noqa: E402
from fusee.integrations.langgraph.workflow import graph_state, run_graph  # noqa: E402

allow_graphs_without_checkpointer()

__all__ = ["graph_state", "idempotency_key", "run_graph"]
