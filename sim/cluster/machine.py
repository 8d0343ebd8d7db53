"""One machine of the group: its disk, its clock, and the processes of its replica."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from fusee.base.limits import UNIT_SIZE
from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory
from fusee.log.recovery.replica_scan import MemberBarred
from fusee.log.segment import DATA_START
from fusee.log.superblock import Member
from fusee.testing.world.device import SimDevice
from fusee.testing.world.scheduler import START_US
from fusee.testing.world.seeds import number, stream
from fusee.vr.reconfig.members import FIRST_EPOCH
from sim.cluster.durable_state import DurableState
from sim.cluster.process import ReplicaProcess
from sim.cluster.sockets import PORT, host_of
from sim.cluster.stores import CrashPointStores
from sim.full.observer import LATE_BATCHES
from sim.log_damage import damage_log
from sim.protocol.disk import GROUP
from sim.store_faults import StoreWorld

if TYPE_CHECKING:
    from random import Random

    from fusee.sdk.registry import Registry
    from fusee.testing.world.disk import Disk
    from fusee.testing.world.process import Process
    from fusee.vr.state import ProtocolTiming
    from sim.cluster.observer import ClusterObserver
    from sim.cluster.sockets import Network

STORE_LOST = 0.5
"""How often a disk loses its run store, for each time that its log rots (C-17)."""
LOG_DAMAGED = 0.5
"""The same for damage of any extent to its log (S-23)."""


def founders(count: int) -> tuple[Member, ...]:
    """Return the members that a group begins with."""
    return tuple(
        Member(slot, f"m{slot}", f"{host_of(slot)}:{PORT}", bytes([slot + 1]) * 16)
        for slot in range(count)
    )


def draw_crossing_us(random: Random) -> int:
    """Draw how long it takes one thread to hear another: mostly no time, sometimes a while."""
    return int(random.expovariate(1 / (3_000 if random.random() < 0.02 else 20)))


class Machine(StoreWorld):
    """The `World` of one replica. It shares time and trace with the other machines."""

    process: ReplicaProcess | None

    def __init__(
        self, seed: int, slot: int, member_slot: int, witness: ClusterObserver, **options: Any
    ) -> None:
        """A founder's `slot` is its `member_slot`. Later machines count on."""
        super().__init__(number(seed, f"machine {slot}"), watcher=witness, **options)
        self.slot = slot
        """Among the machines, and on the network."""
        self.member_slot = member_slot
        self.members = witness.promises.tables[FIRST_EPOCH]
        """As the code of its application has them."""
        self.name = self.members[member_slot].name
        self.is_alone = False
        """Whether its engine is of no group yet, and no replica."""
        self.has_successor = False
        """Whether another machine is to have its place, or has."""
        self.is_retired = False
        """Whether the group has decided so."""
        self.has_moved = False
        """Whether its directory is at an address that an operator has yet to have recorded."""
        self.is_set_back = False
        """Whether its disk is an earlier copy of itself."""
        self.is_barred = False
        """Whether that copy was found out, and has been refused since."""
        self.own_disk: Disk | None = None
        """While it has the directory of another member instead."""
        self.reason_to_refuse: str | None = None
        """Why its present life must not open."""
        self.disks_lost = 0
        self._moves = 0
        self.network: Network
        self.witness = witness
        self.hears_of_death = 0.7
        """How often the others hear at once that a process is gone."""
        self.crashes = self.late_crashes = 0
        self.is_away = False
        """Whether nobody starts its replica for now."""
        self.kept_batches = 1024
        """How many decided batches its node has in memory for others."""
        self.timing: ProtocolTiming | None = None
        """Its timeouts, where they are not the default ones."""
        self.rot = 0.0
        """How often the disk has lost something when a process comes back."""
        self.had_log_damage = False
        """Whether its log ever had more damage than a scan is meant to bridge."""
        self._log_damage = stream(seed, f"log damage {slot}")
        self.platters = DurableState(self.disk)
        self.written: dict[str, int] = {}
        """Up to where each segment was written."""

    def found(self) -> None:
        """Make its blank directory that of one of the first members."""
        founded = BootstrapPoint(GROUP, format_level=self.settings.format_level)
        new = new_member(founded, self.members, self.member_slot)
        format_directory(SimDevice(self.disk), new, now_us=START_US)

    def _blank_memory(self) -> CrashPointStores:
        return CrashPointStores(self)

    def _make_process(self, registry: Registry) -> Process:
        if self.is_alone:
            return super()._make_process(registry)
        return ReplicaProcess(self, self.lives, registry)

    def begin(self) -> None:
        """Switch it on."""
        self.is_away = False
        self._boot()

    def leave(self) -> None:
        """Switch it off, until it begins again."""
        self.is_away = True
        self.crash()

    def lose_disk(self, *, moves: bool = False) -> None:
        """Let it die, and come back with an empty disk; at another address if it `moves`."""
        self.crash()
        self.mount_own()
        self.disk.wipe()
        self.is_set_back = self.is_barred = self.has_moved = False
        self.platters = DurableState(self.disk)
        self.written.clear()
        self.stores, self.was_store_hurt = self.blank_stores(), False
        self.disks_lost += 1
        self._moves += moves

    def change_address(self) -> None:
        """Crash, and come back with the same directory at another address."""
        self.crash()
        self.network.former_hosts.add(host_of(self.slot, self._moves))
        self._moves += 1
        self.has_moved = True

    def mount(self, other: Machine) -> None:
        """Let it die, and come back on what the directory of another member holds."""
        self.crash()
        self.own_disk, self.disk = self.disk, other.disk.clone()

    def mount_own(self) -> None:
        """Give it back its own directory."""
        self.disk, self.own_disk = self.own_disk or self.disk, None

    def on_refused(self, reason: str) -> None:
        """Its directory was refused, and rightly. Whoever has mixed up two of them sees why."""
        self.marks.hit(reason)
        self.is_barred = self.own_disk is None
        self.mount_own()

    def on_error(self, text: str, error: BaseException | None) -> None:
        """Our own code has raised; a copy that was found out is meant to (L-5)."""
        if self.is_set_back and isinstance(error, MemberBarred):
            self.marks.hit("set-back:barred")
        else:
            super().on_error(text, error)

    @property
    def address(self) -> str:
        """Where its replica listens."""
        return f"{host_of(self.slot, self._moves)}:{PORT}"

    def _boot(self) -> None:
        if not self.is_away:
            super()._boot()

    @property
    def is_serving(self) -> bool:
        """Whether its replica takes calls."""
        return self.process is not None and self.process.is_open

    def crossing_us(self) -> int:
        """Draw how long a callback takes from one of its threads to another."""
        return draw_crossing_us(self.random)

    def decay(self) -> None:
        """Damage the log or lose the run store, if this disk does so.

        Mostly one unit in a segment rots; sometimes the damage is of any extent.
        """
        if self.is_set_back or self.own_disk is not None:
            return  # A copy that cannot read its end denies nothing; the other is not this disk.
        random = self.random
        if self.lives > 1 and random.random() < self.rot * STORE_LOST:
            self.stores, self.was_store_hurt = self.blank_stores(), True
            self.marks.hit("fault:store-lost")
        files = self.disk.names
        superblock = self.platters.superblock
        has_peers = superblock is not None and len(superblock.members) > 1
        if has_peers and self._log_damage.random() < self.rot * LOG_DAMAGED:
            if damage_log(self.disk, self._log_damage) is not None:
                self.had_log_damage = True
                self.marks.hit("fault:log-damage")
            self.written.clear()  # Those files may be gone or cut short.
        sound = [name for name in self.written if name in files and not files[name].damaged]
        if not sound or random.random() >= self.rot:
            return
        name = random.choice(sound)
        unit = random.randrange(DATA_START, self.written[name]) // UNIT_SIZE
        if random.random() < 0.5:
            self.disk.garble(name, unit, random)
        else:
            self.disk.make_unreadable(name, unit)

    def leave_network(self) -> None:
        """The process is gone, and not in order."""
        if not self._is_shut:  # Nobody recovers from the end of the world.
            self.crashes += 1
            self.late_crashes += len(self.witness.decided) >= LATE_BATCHES
        self.network.die(self.slot, is_heard=self.random.random() < self.hears_of_death)

    def end(self) -> None:
        """Switch it off for good."""
        self.abandon()
