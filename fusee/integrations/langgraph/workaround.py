"""Work around a bug of LangGraph 1.3. Only this module of the integration uses a private name.

A graph with `checkpointer=False` inherits `durability="sync"` from the graph that calls it. It then
waits for the future of a checkpoint that it has never made, and fails with `AttributeError`.
"""

from collections.abc import Iterator
from contextlib import suppress
from importlib import import_module


class _Done:
    """Stands for a future that has ended, in synchronous and in asynchronous code."""

    def result(self) -> None:
        pass

    def __await__(self) -> Iterator[None]:
        return iter(())


def allow_graphs_without_checkpointer() -> None:
    """Give that future a default. If LangGraph no longer has these names, do nothing."""
    with suppress(ImportError, AttributeError):
        loop = import_module("langgraph.pregel._loop").PregelLoop
        if not hasattr(loop, "_put_checkpoint_fut"):
            loop._put_checkpoint_fut = _Done()
