"""What an engine still writes when it closes, and how long it waits for that."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from fusee.base.errors import EngineStopped, NotPrimary

if TYPE_CHECKING:
    from fusee.client.local import LocalDispatcher
    from fusee.runtime.backends.interface import EngineNode

FLUSH_S_MIN = 0.5
"""Closing waits half the drain for the disk, but at least so long; then the disk hangs."""
WAITS = 20
"""The time is waited in so many parts. An application that blocks its loop, as many do when they
end, uses up one of them however long it takes: that is not the disk's doing."""


async def flush_rest(node: EngineNode, client: LocalDispatcher, timeout_s: float) -> None:
    """Write what is left. A disk that fails or hangs now must not keep close from returning."""
    part_s, waits = max(FLUSH_S_MIN, timeout_s) / WAITS, 0
    with suppress(EngineStopped, NotPrimary):
        while node.uncommitted and node.stopped is None and waits < WAITS:
            if node.flush():
                continue
            try:
                async with asyncio.timeout(part_s):
                    await client.committed(node.appended)
            except TimeoutError:
                waits += 1
    if node.stopped is None:
        node.seal_if_idle()
