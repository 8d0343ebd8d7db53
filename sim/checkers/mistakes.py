"""Check that a run whose code has a mistake is held, before the mistake reaches the service."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from fusee import Run
    from sim.harness.apps import Client


async def expect_hold(client: Client, name: str, code: str) -> None:
    """Wait until a run is held or has ended, and blame it unless a diagnostic holds it."""
    run: Run[object] = client.engine.get("any", name)
    while (info := await run.describe()).status == "running" and not info.held:  # noqa: ASYNC110
        await asyncio.sleep(0.1)
    client.expect(info.held or info.status.value, f"diagnostic:{code}", f"the state of {name}")
