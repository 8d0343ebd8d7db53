"""Implement `engine.tree(...)`: describe one run at a time, yielding to the loop in between."""

import asyncio

from fusee.api.requests import Caller, ShowRequest
from fusee.base.errors import RunNotFound
from fusee.engine.reports.tree import RunTree, grow
lazy from fusee.engine.reports.describe import RunInfo


async def tree_of(client: Caller, workflow_id: str, ordinal: int | None) -> RunTree:
    """Return the tree of runs linked to a run. Raises `RunNotFound`."""
    growing = grow((await client.call(ShowRequest(workflow_id, ordinal)))[0])
    run: RunInfo | None = None
    try:
        wanted = next(growing)
        while True:
            await asyncio.sleep(0)
            try:
                shown = await client.call(ShowRequest(*wanted))
                run = shown[0]
            except RunNotFound:
                run = None
            wanted = growing.send(run)
    except StopIteration as grown:
        tree: RunTree = grown.value
        return tree
