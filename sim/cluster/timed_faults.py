"""Faults that occur at random times: simultaneous crashes, partitions and stalled threads."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.clocks import set_clock
from sim.cluster.clocks import SOUND_US
from sim.cluster.suspension import SUSPENDED_US, Suspension

if TYPE_CHECKING:
    from random import Random

    from sim.cluster.fault_plan import ClusterFaults
    from sim.cluster.group import SimCluster
    from sim.cluster.process import ReplicaProcess


class TimedFaults:
    """Injects timed faults during the fault phase."""

    def __init__(self, random: Random, weather: ClusterFaults, group: SimCluster) -> None:
        self._random = random
        self._weather = weather
        self._machines = group.machines
        self._network = group.network
        self._operator = group.operator

    async def rage(self) -> None:
        """Let one thing go wrong after another, until this is cancelled."""
        kinds, random = self._weather.turmoil, self._random
        self._network.is_sound = False
        sick = self._machines[self._weather.sick]
        sick.rot, sick.store_fail = self._weather.rot, self._weather.store_fail
        while kinds:
            await self._machines[0].sleep(random.expovariate(1 / self._weather.every_s))
            kind = random.choice(kinds)
            if getattr(self, "_" + kind.replace("-", "_"))():
                self._machines[0].marks.hit(f"fault:{kind}")
                self._machines[0].trace.add(self._machines[0].now_us, "fault", kind)

    def end(self) -> None:
        """From here on nothing goes wrong, and nothing is cut off."""
        self._network.change(set())
        self._network.is_sound = True
        for machine in self._machines:
            machine.heal()
            machine.rot = 0.0

    # ------------------------------------------------------------ whom

    def _open(self) -> list[ReplicaProcess]:
        processes = [machine.process for machine in self._machines]
        return [process for process in processes if process is not None and process.is_open]

    def _one(self) -> ReplicaProcess | None:
        """Choose a replica, the primary more often than the others."""
        found = self._open()
        leading = [process for process in found if process.leads]
        if leading and self._random.random() < 0.6:
            return leading[0]
        return self._random.choice(found) if found else None

    # ------------------------------------------------------------ what

    def _kill(self) -> bool:
        process = self._one()
        if process is not None:
            process.die()
        return process is not None

    def _crash_all(self) -> bool:
        found = self._open()
        for process in found:
            process.die()
        return len(found) == len(self._machines)

    def _lose_disk(self) -> bool:
        """Let the one bad disk be lost, also while its successor is on its way."""
        sick, random = self._machines[self._weather.sick], self._random
        if sick.disks_lost >= self._weather.losses_max or sick.has_successor:
            return False
        if self._operator.is_founding:  # Only a group can have a member replaced.
            return False
        sick.lose_disk(moves=random.random() < 0.3)
        self._operator.see_to(sick, after_s=random.choice([0.0, 0.0, 0.3, 1.5]))
        return True

    def _close(self) -> bool:
        process = self._one()
        if process is not None:
            process.close()
        return process is not None

    def _evict(self) -> bool:
        leading = [process for process in self._open() if process.leads]
        return any(process.evict() for process in leading)

    def _cut(self) -> bool:
        return self._part(is_one_way=False)

    def _cut_one_way(self) -> bool:
        return self._part(is_one_way=True)

    def _part(self, *, is_one_way: bool) -> bool:
        """Part the group in two, or mend it."""
        network, random = self._network, self._random
        if network.cut:
            network.change(set())
            return False
        one = self._one()
        if one is None:
            return False
        slot, slots = one.world.slot, range(len(self._machines))
        others = [other for other in slots if other != slot]
        if random.random() < 0.3:
            others = [random.choice(others)]  # Both still hear the third.
        outward = {(slot, other) for other in others}
        inward = {(other, slot) for other in others}
        network.change(random.choice([outward, inward]) if is_one_way else outward | inward)
        if random.random() < 0.5:
            # So soon that a primary may find its quorum again before anybody else leads.
            network.after(random.randrange(80_000, 250_000), lambda: network.change(set()))
        return True

    def _reset(self) -> bool:
        process = self._one()
        if process is None:
            return False
        self._network.reset(process.world.slot)
        if self._random.random() < 0.5:
            # The others hear of it at once, and lead; this one does not know of it for a while.
            process.pause(self._random.choice([30_000, 90_000, 200_000]), app=False, node=True)
        return True

    def _pause(self) -> bool:
        process, random = self._one(), self._random
        if process is None:
            return False
        time_us = int(random.expovariate(1 / random.choice([20_000, 300_000])))
        has_app, has_node = random.choice([(True, True), (True, False), (False, True)])
        process.pause(time_us, app=has_app, node=has_node)
        return True

    def _suspend(self) -> bool:
        """Suspend a machine. It marks itself, when its moment has come."""
        process = self._one()
        if process is not None and process.suspension is None and not process.is_paused:
            process.suspension = Suspension(process, self._random.choice(SUSPENDED_US))
        return False

    def _store(self) -> bool:
        """Let the disk under a run store hang or be full for a while."""
        process = self._one()
        if process is not None:
            process.hold_store(self._random, (400_000, 2_000_000))
        return process is not None

    def _handover(self) -> bool:
        leading = [process for process in self._open() if process.leads]
        for process in leading:
            slots = [one.slot for one in process.world.members if one.name != process.world.name]
            process.node.hand_over(self._random.choice(slots))
        return bool(leading)

    def _clock(self) -> bool:
        """Set a clock, which stays so in the peace. It marks itself, where a process sees it."""
        weather, machine = self._weather, self._random.choice(self._machines)
        is_sick, is_seen = machine.slot == weather.sick, machine.process is not None
        off_us = weather.clock_us if is_sick else min(weather.clock_us, SOUND_US)
        set_clock(machine, self._random, off_us, machine.wall_us() * is_seen)
        machine.trace.add(machine.now_us, "clock", machine.slot, machine.wall_offset_us)
        return False
