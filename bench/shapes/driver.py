"""What the shapes need from an engine."""

from __future__ import annotations

from typing import Any, Protocol

from bench.shapes.catalog import Runs


class Driver(Protocol):
    """A *counter* is a long-lived run. Each update and each signal adds 1 to it."""

    async def start(self, settings: dict[str, Any]) -> None:
        """Return once the engine answers calls."""

    async def run(self, run_id: str, shape: Runs) -> Any:
        """Execute one run, and return its result."""

    async def create(self, run_id: str, kind: str, steps: int) -> None:
        """Start a counter, and wait until it has done so many steps."""

    async def send(self, run_id: str, verb: str) -> Any:
        """Send a message to a counter. An update and a query return its value."""

    async def until_parked(self) -> None:
        """Wait until all counters are parked."""

    async def restart(self) -> None:
        """Remove all runs from memory."""

    async def settle(self) -> None:
        """Wait for the work that the engine has deferred."""
