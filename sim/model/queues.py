"""A client that starts generated programs in a queue, and debounces starts.

The checker of the level `queues` checks the bounds and the order of admissions. The model checks
what a wait in the queue, or a new input, does to the program.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import fusee.engine.commands.debounce
import fusee.engine.queues.runs  # An engine would import these only during a seed.
from fusee import Context, Queue

if TYPE_CHECKING:
    from random import Random

    from sim.model.caller import Caller
    from sim.model.clients import Clients
    from sim.model.programs import ProgramGenerator

FAMILY: Final = "queue"
QUEUE: Final = Queue("single", concurrency=1)
IDS: Final = ("queued-0", "queued-1", "queued-2")
"""No program calls a child of these IDs, so no run waits for the slot of another."""
ACTIONS: Final = {"start": 4, "debounce": 4, "revive": 4, "debounce_child": 2}
"""The relative frequency of each action."""
CALLS: Final = 14


def has_queue(seed: int, without: frozenset[str]) -> bool:
    """Return whether a seed has a queue. Every fifth one does, and none of those has an upgrade."""
    return seed % 5 == 1 and FAMILY not in without


@fusee.workflow(queue=QUEUE)
async def declare_queue(ctx: Context) -> None:
    """Do nothing. An engine that has this workflow has the queue."""


class QueueClient:
    """Makes its calls one after the other."""

    def __init__(
        self, caller: Caller, clients: Clients, generator: ProgramGenerator, random: Random
    ) -> None:
        self._caller = caller
        self._clients = clients
        self._generator = generator
        self._random = random

    async def work(self) -> None:
        """Make random calls."""
        random = self._random
        for action in random.choices(list(ACTIONS), list(ACTIONS.values()), k=CALLS):
            await getattr(self, f"_{action}")(random.choice(IDS))
            await self._pause()

    async def _pause(self) -> None:
        await self._caller.gateway.sleep(self._random.random() * self._random.choice([0.01, 0.1]))

    async def _send_start(self, workflow_id: str, **options: Any) -> None:
        program = self._generator.program()
        await self._caller.send(self._caller.start(workflow_id, program, **options))

    def _queue_options(self) -> dict[str, Any]:
        timeout_us = self._random.choice([0, 30_000, 100_000, 100_000])
        return {"queue": QUEUE.name, "queue_timeout_us": timeout_us}

    async def _start(self, workflow_id: str) -> None:
        await self._send_start(workflow_id, **self._queue_options())

    async def _debounce(self, workflow_id: str) -> None:
        for _ in range(self._random.randint(1, 3)):
            await self._send_start(workflow_id, debounce_us=10_000, **self._queue_options())
            await self._pause()

    async def _debounce_child(self, workflow_id: str) -> None:
        """Debounce an ID that programs use for children, if possible that of an open child."""
        facts, ids = self._caller.ledger.facts, self._generator.ids
        runs = (key for key, one in facts.started.items() if one.parent and key not in facts.closed)
        children = [one for key in runs if (one := key.rpartition("/")[0]) in ids]
        await self._send_start(self._random.choice(children or ids), debounce_us=200_000)

    async def _revive(self, workflow_id: str) -> None:
        """Have a run that has done some work wait in the queue, and perhaps cancel it there."""
        await self._clients.act(self._random.choice(["reset", "reset", "fork"]), workflow_id, None)
        if self._random.random() < 0.6:
            await self._clients.act("cancel", workflow_id, None)
