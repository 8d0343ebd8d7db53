"""End the reign of a primary, and check which backup succeeds it (O-31).

The trial knows each backup's handicap because it has caused it, and reads no flag of the product.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.admin.plans.failover import FailoverRefused, plan_failover
from fusee.admin.status.poll import ask
from fusee.wire.admin_messages import Drain
from sim.health.application import LINGER_S, lingers
from sim.health.conditions import DIFFERENCES
from sim.health.trial import SETTLE_S, Trial

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sim.cluster.process import ReplicaProcess
    from sim.health.application import ConfiguredMachine

HANDICAPS: Final = ("sound", "less-code", "drained", "closing")
"""What a backup may be, from the best successor to the worst."""
ENDINGS: Final = ("command", "stop", "crash")
ELECTION_S: Final = 4.0
"""Longer than a silence timeout and the handovers that follow an election."""


class SuccessionTrial(Trial):
    """A group of three whose first machine is the primary until its reign ends."""

    async def play(self, handicaps: Sequence[str], ending: str) -> None:
        """Give the two backups these handicaps, end the reign, and blame a wrong successor."""
        old, *backups = self.machines
        given = dict(zip(backups, handicaps, strict=True))
        for name in (*handicaps, ending):
            self.world.marks.hit(f"succession:{name}")
        await self._prepare(given)
        if self._leader() is not old:
            self.blame(f"{old.name} did not stay the primary")
            return
        known = {one: len(_process(one).node.node.tracker.history) for one in self.machines}
        if ending == "command":
            given[old] = "drained"
        if not await self._end_reign(old, ending):
            if "sound" in handicaps or "less-code" in handicaps:
                self.blame(f"a failover is refused with the backups {handicaps}")
            return
        await self.world.sleep(ELECTION_S)

        best = min(handicaps, key=HANDICAPS.index)
        if best == "closing":
            return
        leader = self._leader()
        if leader is None or given.get(leader) != best:
            who = "nobody" if leader is None else f"{leader.name} ({given.get(leader, 'old')})"
            self.blame(f"after a {ending}, {who} leads although a backup is {best}")
            return
        if not await self._can_start(leader):
            self.blame(f"after a {ending}, a start at {leader.name} fails")
        # Nobody chooses after a crash, and a command cannot see that a replica is closing.
        is_chosen = ending == "stop" or (ending == "command" and "closing" not in handicaps)
        views = _process(leader).node.node.tracker.history[known[leader] :]
        if is_chosen and best != "drained" and len(views) > 1:
            self.blame(f"a {ending} has first handed over to {views[0].name}")

    async def _prepare(self, given: dict[ConfiguredMachine, str]) -> None:
        await self.restart_all()
        await self.leave_a_run_open()
        for machine, handicap in given.items():
            if handicap == "less-code":
                DIFFERENCES[handicap](machine)
            elif handicap == "closing":
                machine.config["drain"] = LINGER_S
        await self.restart_all()
        closing = [machine for machine, handicap in given.items() if handicap == "closing"]
        for machine in closing:  # Each keeps its attempt of the step when it is deposed.
            await self._force_to_lead(machine)
            await machine.call(
                lambda engine: engine.start(lingers, f"lingers-{next(self._numbers)}")
            )
            await self.world.sleep(1.0)
        await self.choose_primary()
        await self.world.sleep(SETTLE_S)
        for machine, handicap in given.items():
            if handicap == "drained":
                await self._drain(machine)
        for machine in closing:
            machine.is_away = True  # A new process would be a sound backup.
            _process(machine).close()
        await self.world.sleep(1.0)

    async def _drain(self, machine: ConfiguredMachine) -> None:
        view = await self.status()
        assert view is not None
        await self._as_operator(ask(machine.address, Drain(view.group_id)))

    async def _end_reign(self, old: ConfiguredMachine, ending: str) -> bool:
        """Return False if the command refuses."""
        if ending == "crash":
            old.leave()
        elif ending == "stop":
            old.is_away = True
            _process(old).close()
        else:
            await self._drain(old)
            view = await self.status()
            assert view is not None
            try:
                self._hand_over(old, self.machines[plan_failover(view, None).to.slot])
            except FailoverRefused:
                return False
        return True


def _process(machine: ConfiguredMachine) -> ReplicaProcess:
    assert machine.process is not None, f"{machine.name} has ended"
    return machine.process
