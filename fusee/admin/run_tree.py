"""Implement `engine.tree(...)`: describe one run at a time, yielding to the loop in between."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from fusee.api.requests import ShowRequest
from fusee.base.errors import RunNotFound
from fusee.engine.reports.tree import grow

if TYPE_CHECKING:
    from fusee.api.requests import Caller
    from fusee.engine.reports.describe import RunInfo
    from fusee.engine.reports.tree import RunTree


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
