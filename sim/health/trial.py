"""Compare the status of a group with what starts and failovers really do (O-30).

The trial reads no flag of the product. It starts a run at each replica, and then forces each
replica to lead, although the group may try to avoid that.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING, Any, Final, TypeVar

from fusee.admin.plans.failover import FailoverRefused, plan_failover
from fusee.admin.status.engine_status import with_engine_status
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.group_view import State
from fusee.admin.status.poll import poll_group
from fusee.base.errors import FuseeError
from fusee.engine.encryption.stored_keys import key_ids_of
from fusee.io.encryption.key_ids import id_of_key
from fusee.testing.world.world import Settings
from sim.cluster.loops import ThreadLoop
from sim.health.application import TEXT, WORKFLOWS, ConfiguredCluster, echo, nested, waits

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine

    from fusee.admin.status.group_view import GroupView
    from fusee.embed.engine import Engine
    from sim.health.application import ConfiguredMachine

T = TypeVar("T")
SETTLE_S: Final = 20.0
"""Longer than it takes to notice a blocked loop, to hand over, and to give up a connection."""
CALL_S: Final = 1.0
OPERATOR_SLOT: Final = 98
FORCED_HANDOVERS: Final = 3
"""A replica hands back by itself at most once in 10 s, so the second attempt makes it stay."""


class Trial:
    """A group of three, its status, and the experiments that test the status."""

    def __init__(self, seed: int) -> None:
        settings = [Settings(restart_us_max=50_000)] * 3
        self.group = ConfiguredCluster(seed, settings, make_workflows=lambda *_: list(WORKFLOWS))
        self.world, self.machines = self.group.world, self.group.machines
        self.blame = self.group.ledger.blame
        self._operator = ThreadLoop(
            self.group.network, OPERATOR_SLOT, self._on_error, lambda: None, delay_us=lambda: 0
        )
        self._numbers = count()
        self._waiting: list[str] = []
        self._chosen: ConfiguredMachine | None = None
        self._earlier_key_ids: set[str] = set()
        """The keys that all replicas had at some time. An operator may have removed them since."""
        self.group.begin()

    def _on_error(self, context: dict[str, Any]) -> None:
        self.world.on_error(f"operator: {context.get('message')}", context.get("exception"))

    def end(self) -> None:
        """Switch everything off."""
        self._operator.discard()
        self.group.end()

    # ------------------------------------------------------------ setting up

    async def leave_a_run_open(self) -> None:
        """Start a run that every later primary must be able to continue."""
        self._earlier_key_ids.update(map(id_of_key, self.machines[0].settings.keys))
        self._waiting.append(name := f"waiting-{next(self._numbers)}")
        await self.machines[0].call(lambda engine: engine.start(waits, name, name))

    async def restart_all(self) -> None:
        """Restart one replica after another, so that each reads its files."""
        for machine in self.machines:
            machine.crash()
            await self.world.sleep(1.0)

    async def choose_primary(self) -> None:
        """Let the first replica lead if it can, so that a fault's slot says whom it hits."""
        await self._force_to_lead(self.machines[0])
        self._chosen = self._leader()

    # ------------------------------------------------------------ the verdict

    async def judge(self) -> GroupView | None:
        """Let the group settle, and blame a status that the experiments contradict. Return it."""
        await self.world.sleep(SETTLE_S)
        view = await self.status()
        if view is not None:
            await self._try_planned_failover(view)
        failure = await self._first_failure()
        is_healthy = view is not None and view.state is State.HEALTHY
        if is_healthy and failure:
            self.blame(f"the status is healthy, but {failure}")
        if not (is_healthy or failure):
            said = "no answer" if view is None else [one.text for one in view.reasons]
            self.blame(f"every start and failover works, but the status says {said}")
        return view

    async def status(self) -> GroupView | None:
        """Do as `fusee cluster status`."""

        async def ask() -> GroupView | None:
            view = evaluate_group(await poll_group([one.address for one in self.machines]))
            return None if view is None else await with_engine_status(view, None)

        return await self._as_operator(ask())

    async def _as_operator(self, command: Coroutine[Any, Any, T]) -> T:
        task = self._operator.create_task(command)
        while not task.done():
            await self.world.sleep(0.01)
        return task.result()

    async def _try_planned_failover(self, view: GroupView) -> None:
        """Blame a failover that the command would allow, and after which no start works."""
        with suppress(FailoverRefused):
            plan = plan_failover(view, None)
            old, new = self.machines[plan.primary.slot], self.machines[plan.to.slot]
            if old is not self._chosen and old.process is not None and old.process.is_paused:
                self.blame(f"{old.name} was elected with a blocked loop, and {new.name} could lead")
            if not await self._can_start(old):
                return
            self._hand_over(old, new)
            await self.world.sleep(CALL_S)
            is_cut = bool(self.group.network.cut)  # The old primary may not reach the new one.
            if self._leader() is not new or not await self._can_start(new if is_cut else old):
                self.blame(f"a planned failover to {new.name} has stopped a group that worked")

    async def _first_failure(self) -> str:
        """Run all experiments, and return the first that has failed, or ""."""
        failures = [
            f"a start at {machine.name} fails"
            for machine in self.machines
            if not await self._can_start(machine)
        ]
        outcomes = set()
        for machine in self.machines:
            if not await self._force_to_lead(machine):
                failures.append(f"{machine.name} cannot take over")
                continue
            failures += [
                f"a start at {caller.name} fails while {machine.name} leads"
                for caller in self.machines
                if not await self._can_start(caller)
            ]
            for name in self._waiting:
                if await self._call(machine, _query_of(name)) != name:
                    failures.append(f"{machine.name} cannot continue the run {name}")
            outcomes.add(await self._call(machine, _nested_run(f"nested-{next(self._numbers)}")))
            self._check_keys(machine)
        if len(outcomes) > 1:
            failures.append("the same run has other outcomes on different primaries")
        return failures[0] if failures else ""

    def _check_keys(self, machine: ConfiguredMachine) -> None:
        """Blame data whose key would be lost with one machine (EN-20)."""
        assert machine.process is not None
        table = machine.process.engine.runtime.core.table
        holders = Counter(id_of_key(key) for one in self.machines for key in one.settings.keys)
        for run in table.all():
            for key_id in filter(None, key_ids_of(table, run)):
                if holders[key_id] == 1 and key_id not in self._earlier_key_ids:
                    self.blame(f"{run.workflow_id} is encrypted with a key that one replica has")

    # ------------------------------------------------------------ experiments

    def _leader(self) -> ConfiguredMachine | None:
        """Return the replica whose node leads with a quorum, whether or not its engine knows."""
        for machine in self.machines:
            if (process := machine.process) is not None and process.has_node:
                status = process.node.status()
                if status.is_leading and not status.is_abdicated:
                    return machine
        return None

    def _hand_over(self, old: ConfiguredMachine, new: ConfiguredMachine) -> None:
        assert old.process is not None
        old.process.node.hand_over(new.slot)

    async def _force_to_lead(self, machine: ConfiguredMachine) -> bool:
        for _ in range(FORCED_HANDOVERS):
            if (leader := self._leader()) is not None and leader is not machine:
                self._hand_over(leader, machine)
            await self.world.sleep(0.5)
            if self._leader() is machine:
                return True
        return False

    async def _can_start(self, machine: ConfiguredMachine) -> bool:
        name = f"echo-{next(self._numbers)}"
        return await self._call(machine, lambda engine: engine.run(echo, name, name)) == name

    async def _call(
        self, machine: ConfiguredMachine, make: Callable[[Engine], Awaitable[T]]
    ) -> T | None:
        """Return the result of a call, or None if it fails or takes too long."""
        with suppress(FuseeError, TimeoutError):
            async with asyncio.timeout(CALL_S):
                return await machine.call(make)
        return None


def _query_of(name: str) -> Callable[[Engine], Awaitable[str]]:
    return lambda engine: engine.get(waits, name).query(TEXT)


def _nested_run(name: str) -> Callable[[Engine], Awaitable[int]]:
    return lambda engine: engine.run(nested, name, 0)
