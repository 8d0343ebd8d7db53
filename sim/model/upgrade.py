"""Begin a seed at the previous release's format level, and upgrade it while old runs are open.

A standalone engine is upgraded by a restart. A group or a server is upgraded while it works, as by
`fusee cluster upgrade --finalize`. Before that, a few runs are started that wait in the middle of
their programs. Afterwards clients act on those runs, and then let them go on.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from fusee.base.format_levels import NEWEST_LEVEL, OLDEST_LEVEL
from sim.model.caller import address
from sim.model.old_runs import old_id

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence
    from random import Random

    from fusee.testing.world.world import World
    from sim.cluster.operator import Operator
    from sim.model.caller import Caller
    from sim.model.clients import Clients
    from sim.model.programs import ProgramGenerator

FAMILY: Final = "upgrade"
SIGNAL: Final = "upgraded"
ACTIONS: Final = ("update", "update", "update", "cancel", "pause", "reset", "query", "terminate")
"""What clients do to the old runs at once after the upgrade."""
POLL_S: Final = 0.02


def first_level(seed: int, without: frozenset[str]) -> int:
    """Return the level at which a seed's group begins. Every fifth one is upgraded later."""
    return NEWEST_LEVEL if seed % 5 != 2 or FAMILY in without else OLDEST_LEVEL


class Upgrade:
    """The upgrade of one seed."""

    def __init__(
        self,
        machines: Sequence[World],
        operator: Operator | None = None,
        workers: Sequence[World] = (),
    ) -> None:
        """`machines` have the log, and form a group if there is an `operator`."""
        self._machines = machines
        self._operator = operator
        self._workers = workers
        self.ends_sessions = operator is not None and bool(workers)
        """Whether workers may never learn of their last commits before the upgrade (SV-16)."""

    async def carry_out(self, pause: Callable[[float], Awaitable[object]]) -> None:
        """Raise the level, and call `pause` until every process that runs knows it."""
        if self._operator is not None:
            self._operator.finalize_upgrade()
        else:
            (machine,) = self._machines
            machine.settings = replace(machine.settings, format_level=NEWEST_LEVEL)
            if self._workers:
                await machine.call(_finalize_server)
            else:
                (await machine.serving()).close()
        while not self._is_done():
            await pause(POLL_S)
            if self._operator is None:
                await self._machines[0].serving()  # A restart may take an hour.

    def _is_done(self) -> bool:
        if not all(one.process is not None and one.process.is_open for one in self._machines):
            return False
        return all(log.format_level == NEWEST_LEVEL for log in self._logs())

    def stamped_us(self) -> int:
        """Return the latest time that a running process has given to a record."""
        return max((log.recent_us for log in self._logs()), default=0)

    def _logs(self) -> list[Any]:
        processes = (one.process for one in (*self._machines, *self._workers))
        return [each.engine.runtime.core.log for each in processes if each and each.is_open]


async def _finalize_server(engine: Any) -> None:
    engine.runtime.backend.finalize_upgrade()


class UpgradeClient:
    """Keeps some runs open across the upgrade, and uses them afterwards."""

    def __init__(
        self,
        caller: Caller,
        clients: Clients,
        generator: ProgramGenerator,
        random: Random,
        upgrade: Upgrade,
        wait_s: float,
        run_level: int,
    ) -> None:
        """The old runs have `run_level`, and wait for the upgrade for at most `wait_s`."""
        self.done_index = 0
        """How many records were durable when every running process had the newest level."""
        self.done_us = 0
        """A record up to this time may have been on its way to the disk then."""
        self.unacknowledged = range(0)
        """The indexes of the records whose workers the upgrade may have cut off."""
        self._upgrade = upgrade
        self._run_level = run_level
        self._caller = caller
        self._clients = clients
        self._generator = generator
        self._random = random
        self._wait_us = round(wait_s) * 1_000_000

    async def work(self) -> None:
        """Start the old runs, upgrade, and act on them. A second call does nothing."""
        if self.done_index:
            return
        caller, random = self._caller, self._random
        ids = [old_id(self._run_level, str(number)) for number in range(random.randint(2, 3))]
        for workflow_id in ids:
            await self._start(workflow_id)
        await caller.gateway.sleep(random.choice([0.01, 0.3, 1.0]) * random.random())
        first_index = caller.ledger.facts.record_count
        await self._upgrade.carry_out(self._pause)
        self.done_index = caller.ledger.facts.record_count
        if self._upgrade.ends_sessions:
            self.unacknowledged = range(first_index + 1, self.done_index + 1)
        self.done_us = self._upgrade.stamped_us()
        for workflow_id in ids:
            for action in random.choices(ACTIONS, k=random.randint(1, 3)):
                await self._clients.act(action, *address(f"{workflow_id}/1"))
            await caller.gateway.sleep(random.random() * 0.05)
            await caller.send(caller.signal(workflow_id, 1, SIGNAL))

    async def _pause(self, time_s: float) -> None:
        self._caller.require_no_crash()
        await self._caller.gateway.sleep(time_s)

    async def _start(self, workflow_id: str) -> None:
        program = self._generator.waiting_program(SIGNAL, self._wait_us)
        await self._caller.send(self._caller.start(workflow_id, program))
