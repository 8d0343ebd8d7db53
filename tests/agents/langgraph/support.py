"""What the tests of LangGraph share."""

from contextlib import contextmanager

import fusee
from tests.agents.langgraph import programs

tokens = fusee.Stream[str]("tokens")


@contextmanager
def effects(note=lambda label: label):
    """Collect what `note` returns in each effect."""
    seen = []
    programs.listeners.append(lambda label: seen.append(note(label)))
    try:
        yield seen
    finally:
        programs.listeners.pop()


def workflow_of(function):
    @fusee.workflow(name="flow")
    async def flow(ctx: fusee.Context):
        return await function(ctx)

    return flow


async def items_of(run, stream):
    """Return the values of an ended run's stream that no marker has made void."""
    items = []
    async for entry in run.read(stream, restarts="all"):
        if isinstance(entry, fusee.StreamRestart):
            items = [item for item in items if not entry.voids(item)]
        else:
            items.append(entry)
    return [item.value for item in items]
