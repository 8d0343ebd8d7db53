"""One module for each engine. Each names its `Driver` subclass `DRIVER`."""

from __future__ import annotations

from abc import ABC, abstractmethod

from bench.engines.servers import Servers


class Driver(ABC):
    """An engine that runs the workflows of `bench.engines.step`, and fills its `recording`.

    A driver has no method to stop: the trial ends its servers and then exits.
    """

    @abstractmethod
    async def start(self, variant: str, servers: Servers) -> dict[str, str]:
        """Start the engine. Return its versions and settings, read back where that is possible."""

    @abstractmethod
    async def run(self, number: int, steps: int) -> int:
        """Run `chain` under a new number and return its result, the count of its steps."""

    @abstractmethod
    async def run_order(self, number: int, steps: int) -> int:
        """Do the same with `order_chain`, whose runs have numbers of their own."""

    async def scale_up(self) -> None:  # noqa: B027
        """Prepare for concurrent runs, if settings for that would slow down a lone run."""
