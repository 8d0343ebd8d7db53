"""A harness of a group's engines, which checks what survives a change of primary.

    play.app(Orders())
    play.depose(nth=17, surviving=2)     depose the primary after its 17th append; two uncommitted
                                         groups survive, and another engine finishes the work
    play.everywhere(surviving=0)         the same at every append of the application

A deposed engine is compared with one that is rebuilt from the committed log, once right away and
again when it has caught up. `Client` records every output of an engine.
"""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from itertools import count
from random import Random
from typing import TYPE_CHECKING, Any

from sim.checkers.follower_state import compare_with_rebuilt
from sim.checkers.ledger import Ledger
from sim.harness.apps import Client, Service
from sim.harness.engine_group import Group, at_once
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable

    from sim.harness.engine import App
    from sim.harness.engine_group import InMemoryReplica

FINISH_S = 10.0
"""An application takes milliseconds; this tells one that hangs from a busy machine."""


class RoleHarness:
    """Runs an application in groups of two engines, with a new group for each failover."""

    def __init__(self) -> None:
        self.compared = 0
        """How many runs there were that could have been wrong."""
        self.ledger: Ledger
        self.group: Group
        self.service: Service
        self._app: App

    def app(self, app: App) -> None:
        """Choose the application."""
        self._app = app

    def everywhere(self, *, surviving: int = 0, seed: int = 0, comes_back: bool = False) -> int:
        """Run `depose` once for each append, and return the number of appends."""
        for nth in count(1):
            if not self.depose(nth, surviving=surviving, seed=seed, comes_back=comes_back):
                return nth - 1
        raise AssertionError

    def depose(
        self, nth: int, *, surviving: int = 0, seed: int = 0, comes_back: bool = False
    ) -> bool:
        """Depose the primary at its `nth` append, and let the next primary finish the work.

        A seed delays commits, so that more batches are uncommitted. With `comes_back` the same
        engine is elected again. Return whether there was an `nth` append.
        """
        try:
            return asyncio.run(self._depose(nth, surviving, seed, comes_back))
        except TimeoutError as error:
            raise ScenarioFailed(f"deposed at append {nth}: the clients do not finish") from error

    def turmoil(self, seed: int) -> None:
        """Change the primary at random moments while the clients call one of the engines."""
        asyncio.run(self._turmoil(seed))

    async def _turmoil(self, seed: int) -> None:
        random = Random(seed)
        async with self._joined(seed) as replicas:
            group = self.group
            group.elect(replicas[0])
            driving = asyncio.ensure_future(self._drive(replicas[random.randrange(2)]))
            for _ in range(random.randrange(2, 12)):
                for _ in range(random.choice((1, 5, 30, 100))):
                    await self.turn()
                group.depose(random.randrange(6))
                for replica in replicas:
                    self.compare(replica, "there is no primary")
                group.elect(random.choice(replicas))
            await driving
            await self._check_end(*replicas)

    def away(self, *, surviving: int = 0) -> int:
        """For each message, run the clients on a backup and cut its connection at that message.

        The backup is then elected. Return the number of messages.
        """
        for nth in count(1):
            if not asyncio.run(self._cut_off(nth, surviving)):
                return nth - 1
        raise AssertionError

    async def _cut_off(self, nth: int, surviving: int) -> bool:
        async with self._joined() as (one, two):
            group = self.group
            group.elect(one)
            await group.settle()
            is_due = asyncio.Event()
            one.line.on_sent = two.line.on_sent = _countdown(nth, is_due)
            driving = asyncio.ensure_future(self._drive(two))
            waiting = asyncio.ensure_future(is_due.wait())
            await asyncio.wait((driving, waiting), return_when=asyncio.FIRST_COMPLETED)
            waiting.cancel()
            if is_due.is_set():
                group.cut(one.slot, two.slot)
                group.elect(two, surviving)
            await driving
            self.compared += 1
            if self.ledger.violations:
                raise ScenarioFailed("\n  ".join(dict.fromkeys(self.ledger.violations)))
            return is_due.is_set()

    def scene(
        self, scene: Callable[[RoleHarness, InMemoryReplica, InMemoryReplica], Awaitable[None]]
    ) -> None:
        """Run a custom coroutine with a group of two engines that has no primary yet."""

        async def play() -> None:
            async with self._joined() as (one, two):
                await scene(self, one, two)
            self.compared += 1

        asyncio.run(play())

    async def turn(self) -> None:
        """Run one iteration of the event loop that the engines share."""
        await asyncio.sleep(0)

    def expect(self, found: Any, wanted: Any, what: str) -> None:
        """Raise `ScenarioFailed` if `found` differs from `wanted`."""
        if found != wanted:
            raise ScenarioFailed(f"{what}: {found!r}, and not {wanted!r}")

    def check(self) -> None:
        """Raise `ScenarioFailed` if the scenario compared no run with the log."""
        if not self.compared:
            raise ScenarioFailed("no run was compared with the log")

    @asynccontextmanager
    async def _joined(
        self, seed: int = 0
    ) -> AsyncIterator[tuple[InMemoryReplica, InMemoryReplica]]:
        """Open two engines of the application in a new group."""
        random, ledger = Random(seed), Ledger()
        group = self.group = Group((lambda: random.random() < 0.3) if seed else at_once)
        self.ledger, self.service = ledger, Service(ledger)
        group.on_decided = ledger.facts.add
        workflows = list(self._app.workflows(self.service))
        async with group.joined(*workflows) as one, group.joined(*workflows) as two:
            yield one, two

    # ------------------------------------------------------------ one deposition

    async def _depose(self, nth: int, surviving: int, seed: int, comes_back: bool) -> bool:
        async with self._joined(seed) as (one, two):
            group = self.group
            group.elect(one)
            await group.settle()
            is_due = asyncio.Event()
            one.on_append = _countdown(nth, is_due)
            driving = asyncio.ensure_future(self._drive(one))
            waiting = asyncio.ensure_future(is_due.wait())
            await asyncio.wait((driving, waiting), return_when=asyncio.FIRST_COMPLETED)
            if not is_due.is_set():
                waiting.cancel()
                driving.result()
                return False
            group.depose(surviving)
            self.compare(one, f"deposed at append {nth}")
            await self._run_to_end(one if comes_back else two, two if comes_back else one, driving)
        return True

    async def _run_to_end(
        self, next_one: InMemoryReplica, other: InMemoryReplica, driving: asyncio.Task[None]
    ) -> None:
        """Elect the next primary and finish all work. The clients must see no error."""
        self.ledger.life += 1
        self.group.elect(next_one)
        await self.group.settle()
        self.compare(other, "following")
        await driving
        await self._check_end(next_one, other)

    async def _check_end(self, *replicas: InMemoryReplica) -> None:
        """Check that all runs have ended and that no guarantee was broken."""
        await self.group.settle()
        (next_one,) = [replica for replica in replicas if replica is self.group.primary]
        (other,) = [replica for replica in replicas if replica is not next_one]
        self.compare(other, "following to the end")
        if other.engine.runtime.core.detached:
            raise ScenarioFailed("code of the lost reign is still there")
        left = [run.key for run in next_one.engine.runtime.core.table.open_runs()]
        if left:
            raise ScenarioFailed(f"runs that do not end: {left}")
        self.ledger.check(self.ledger.facts)
        if self.ledger.violations:
            raise ScenarioFailed("\n  ".join(dict.fromkeys(self.ledger.violations)))

    async def _drive(self, replica: InMemoryReplica) -> None:
        play: Any = self
        client = Client(play, replica.engine, self.ledger)
        async with asyncio.timeout(FINISH_S):
            await self.group.finish(self._app.drive(client))

    def compare(self, replica: InMemoryReplica, when: str) -> None:
        """Compare a backup's state with the state rebuilt from the batches that it has folded."""
        committed = self.group.batches[: replica.member.roles.folded_op]
        compared = compare_with_rebuilt(replica.engine.runtime.core, committed)
        self.compared += compared.count
        if compared.wrong:
            raise ScenarioFailed(f"{when}: " + "\n  ".join(compared.wrong))


def _countdown(nth: int, event: asyncio.Event) -> Any:
    """Return a callback that sets the event when it is called for the `nth` time."""
    left = iter(range(nth - 1, -1, -1))
    host = asyncio.get_running_loop()

    def appended() -> None:
        if next(left, None) == 0:
            host.call_soon(event.set)  # Not now: the run that appends has a loop of its own.

    return appended
