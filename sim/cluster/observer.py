"""Observe a group: what it commits, which replica is primary, and whether the engines agree."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused
from fusee.engine.commit_log import BackupRole
from fusee.engine.projection.retention import Expired
from fusee.io.wal.read_only import read_replica_log
from fusee.log.batch import BatchKind
from fusee.log.segment import DATA_START, damaged_name, segment_number
from fusee.testing.world.device import SimDevice
from fusee.testing.world.world import WorldWatcher
from fusee.vr.reconfig.members import is_replaced
from sim.checkers.follower_state import compare_with_rebuilt
from sim.checkers.rebuilt_state import compare, table_of
from sim.checkers.stale_timers import leftover_timers
from sim.checkers.wakeups import lost_wakeups
from sim.cluster.clocks import SOUND_US, ahead_of_time
from sim.cluster.foreign_directories import reason_to_refuse
from sim.cluster.promise_checker import PromiseChecker
from sim.cluster.retention import overstayed
from sim.cluster.store_checker import ReferenceStores

if TYPE_CHECKING:
    from collections.abc import Mapping
    from random import Random

    from fusee.engine.commit_log import Role
    from fusee.log.batch import Batch
    from fusee.log.superblock import Checkpoint, Member
    from fusee.node.channel import NodeSnapshot
    from fusee.testing.world.process import Process
    from sim.checkers.comparison import Comparison
    from sim.cluster.machine import Machine
    from sim.cluster.process import ReplicaProcess
    from sim.cluster.service import GroupLedger

COMPARED: Final = 0.002
"""How often an engine that follows is compared while nothing moves."""


class ClusterObserver(WorldWatcher):
    """Receives the events of every machine, and runs the checkers."""

    def __init__(self, ledger: GroupLedger, random: Random, founders: tuple[Member, ...]) -> None:
        self.decided: list[Batch] = []
        """Every batch that a replica has ever known to be decided, by op from 1."""
        self.allowed_lead_us = 0
        """By how much all clocks together were put ahead. Group time may follow them (TM-2)."""
        self.machines: list[Machine] = []
        self.promises = PromiseChecker(ledger.blame, self.machines, founders)
        self._folded = ReferenceStores(self.decided)
        self._ledger = ledger
        self._random = random
        self._known_op: dict[ReplicaProcess, int] = {}
        self._damage: set[tuple[int, int, int]] = set()
        """Machine, file and unit of all that a replica has met."""

    @property
    def members(self) -> list[Machine]:
        """The machines that the group has or is to have."""
        return [machine for machine in self.machines if not machine.is_retired]

    # ------------------------------------------------------------ the group

    def on_news(self, process: ReplicaProcess, news: NodeSnapshot) -> None:
        """A node stands elsewhere: it has decided more, or leads."""
        if not process.is_alive:
            return
        self.promises.knows(process, news.decided_op)
        self._decide(process, news.decided_op)
        if news.leading is not None:
            world = process.world
            wrong = self._ledger.reigns.begins(
                news.leading.reign, world.slot, process.number, world.now_us
            )
            if wrong:
                self._ledger.blame(wrong)

    def _decide(self, process: ReplicaProcess, decided_op: int) -> None:
        """J1: one batch is decided per op."""
        tail = process.node.node.replica.state.tail
        has_gap = False
        for op in range(self._known_op.get(process, 0) + 1, decided_op + 1):
            entry = tail.get(op)
            if entry is not None and not entry.hash:
                # It lies in a gap, and is compared once the replica has named it (H-9). A primary
                # with a gap may still be the first to know of later batches.
                if op > len(self.decided):
                    return
                has_gap = True
            elif op <= len(self.decided):
                if entry is not None and entry.hash != self.decided[op - 1].hash:
                    self._ledger.blame(
                        f"replica {process.world.slot} decides another batch for op {op} (J1)"
                    )
            elif (batch := self._find(process, op)) is not None:
                self._take(process.world, batch)
            else:
                return
            if not has_gap:
                self._known_op[process] = op

    def _take(self, machine: Machine, batch: Batch) -> None:
        """A replica is the first to know that a batch is decided."""
        machine.trace.add(machine.now_us, "decided", batch.op, batch.hash.hex()[:8], machine.slot)
        self.learn(batch)
        self.promises.decided(batch)
        if wrong := ahead_of_time(batch, machine.now_us + self.allowed_lead_us):
            self._ledger.blame(wrong)
        if abs(machine.wall_offset_us) > 2 * SOUND_US:
            machine.marks.hit("fault:clock-of-primary")
        if batch.kind == BatchKind.EPOCH:
            self._retire(self.promises.tables[batch.epoch + 1], machine)
        if any(m.disks_lost and m.process and not m.platters.superblock for m in self.machines):
            machine.marks.hit("replace:blank-meanwhile")

    def learn(self, batch: Batch) -> None:
        """The next batch is decided, and what it says is so."""
        self.decided.append(batch)
        if batch.kind == BatchKind.DATA:
            self._ledger.facts.add(batch)
        elif batch.kind == BatchKind.CHECKPOINT_MARK:
            self._ledger.on_mark(Expired.of(batch))

    def _retire(self, members: tuple[Member, ...], primary: Machine) -> None:
        """A table is decided: a machine may have lost its place to another one."""
        for machine in self.members:
            if machine.has_successor and all(one.address != machine.address for one in members):
                machine.is_retired = True
                if machine is primary:
                    machine.marks.hit("replace:of-primary")

    def _find(self, process: ReplicaProcess, op: int) -> Batch | None:
        """Return a batch that a replica calls decided; its own copy may be damaged."""
        entry = process.node.node.replica.state.tail.get(op)
        if entry is None:
            return next(iter(process.node._log.storage.batches(op, op, 1)), None)
        for machine in self.machines:
            other = machine.process
            if other is None or not other.has_node:
                continue
            held = other.node.node.replica.state.tail.get(op)
            if held is not None and held.hash == entry.hash and held.batch is not None:
                return held.batch
        return None

    def on_replaced(self, machine: Machine, member: Member, epoch: int) -> None:
        """An operator is told that a replica is a member: the group has decided so (M-11)."""
        machine.trace.add(machine.now_us, "replaced", machine.slot, epoch)
        machine.marks.hit("replace:done")
        if member.address != machine.members[machine.member_slot].address:
            machine.marks.hit("replace:elsewhere")
        if member not in self.promises.tables.get(epoch, ()):
            self._ledger.blame(f"{member.name} is called a member before that is decided (M-11)")

    def on_shrunk(self, *removed: Machine) -> None:
        """Check that the group has committed a removal that an operator was told of (M-11)."""
        removed[0].marks.hit("shrink:done")
        if not all(machine.is_retired for machine in removed):
            self._ledger.blame("replicas are called removed before that is committed (M-11)")

    def on_recorded(self, addresses: Mapping[str, str], epoch: int) -> None:
        """Check that the group has committed the addresses that an operator was told of (M-11)."""
        self.machines[0].marks.hit("address:done")
        rows = {(one.name, one.address) for one in self.promises.tables.get(epoch, ())}
        if not rows.issuperset(addresses.items()):
            self._ledger.blame(f"{addresses} are called recorded before that is committed (M-11)")

    # ------------------------------------------------------------ run stores

    def on_checkpoint(self, process: ReplicaProcess, checkpoint: Checkpoint) -> None:
        """A store has come to a mark."""
        world = process.world
        world.marks.hit("check:checkpoint")
        if not self._folded.has_checkpoint(checkpoint):
            self._ledger.blame(
                f"checkpoint {checkpoint.op} of replica {world.slot} is not what the log says (C-1)"
            )

    def on_damaged(self, process: ReplicaProcess) -> None:
        """A replica wants another store, which would hide what it has done to its own."""
        world = process.world
        world.marks.hit("store:given-up")
        if process.is_alive and not world.was_store_hurt:
            self._ledger.blame(f"replica {world.slot} discards an undamaged run store")

    def are_stores_level(self) -> bool:
        """Whether the engines, which have converged, have sound stores with all that is decided."""
        return all(
            process.engine.runtime.core.table.index.applied_op == len(self.decided)
            and not process.store.is_going()
            for machine in self.members
            if (process := machine.process) is not None
        )

    def check_store(self, process: ReplicaProcess, store_op: int) -> None:
        """Compare a run store with the committed log."""
        world = process.world
        store = world.stores.place(store_op).connect()
        if not self._folded.has_store(store):
            self._ledger.blame(f"the run store of replica {world.slot} is not what the log says")
        if self._ledger.over - self._ledger.facts.deleted:
            world.marks.hit("run:past-retention")
        for run in overstayed(store, self._ledger.expired):
            self._ledger.blame(f"replica {world.slot} keeps {run} past its retention (RS-9)")

    # ------------------------------------------------------------ engines

    def on_boot(self, process: Process) -> None:
        """A life begins, on what the last one left."""
        self._ledger.life += 1
        machine: Machine = process.world  # type: ignore[assignment]
        process.device.watcher = machine.platters
        machine.reason_to_refuse = reason_to_refuse(machine)
        machine.decay()

    def on_durable(self, process: Process, file: str, offset: int, data: bytes) -> None:
        """Note how far a segment was written."""
        if segment_number(file) is not None and offset >= DATA_START:
            written: dict[str, int] = process.world.written  # type: ignore[attr-defined]
            written[file] = max(written.get(file, 0), offset + len(data))

    def on_damage_read(self, process: Process, file: int, unit: int) -> None:
        """A replica meets damage: the group has to mend it."""
        place = (process.world.seed, file, unit)
        if place not in self._damage:
            self._damage.add(place)
            process.world.marks.hit("fault:damage")

    def on_open(self, process: Process) -> None:
        """The engine follows its group."""
        process.watch_roles()  # type: ignore[attr-defined]
        machine: Machine = process.world  # type: ignore[assignment]
        if reason := machine.reason_to_refuse:
            self._ledger.blame(f"replica {machine.slot} opens what it must not ({reason})")
        if damaged_name(1) in machine.disk.names and not machine.had_log_damage:
            self._ledger.blame(f"replica {machine.slot} rebuilds a log that a scan should read")
        if machine.is_retired and (superblock := machine.platters.superblock) is not None:
            machine.marks.hit("retired:aware" if is_replaced(superblock) else "retired:unaware")

    def on_role(self, process: ReplicaProcess, role: Role, *, has_led: bool) -> None:
        """An engine has taken up a role. After a deposition it knows what is decided, no more."""
        world = process.world
        world.trace.add(world.now_us, type(role).__name__, world.slot, process.number)
        if has_led and isinstance(role, BackupRole):
            world.marks.hit("check:deposed")
            self._blame(process, self.compared(process), "deposed")

    def on_idle(self, process: Process) -> None:
        """Look into an engine that waits."""
        core = process.engine.runtime.core
        if process.engine.runtime.scheduler.takeover is None:
            for text in (*lost_wakeups(core), *leftover_timers(core)):
                self._ledger.blame(text)
        # Who hands over drains, too, and may be deposed without knowing it.
        is_following = not (process.member.roles.leads or core.detached)  # type: ignore[attr-defined]
        if is_following and self._random.random() < COMPARED:
            process.world.marks.hit("check:following")
            self._blame(process, self.compared(process), "following")  # type: ignore[arg-type]

    def compared(self, process: ReplicaProcess) -> Comparison:
        """Compare an engine with what the decided log makes of a new one."""
        core, roles = process.engine.runtime.core, process.member.roles
        if not roles.leads:
            return compare_with_rebuilt(core, self.decided[: roles.folded_op], self._ledger.over)
        return compare(core.table, table_of(self.decided), self._ledger.over)

    def _blame(self, process: ReplicaProcess, compared: Comparison, when: str) -> None:
        for text in compared.wrong:
            self._ledger.blame(f"replica {process.world.slot}, {when}: {text}")

    def on_end(self, process: Process) -> None:
        """A member's own disk is never refused: one copy of anything is damaged at most."""
        machine: Machine = process.world  # type: ignore[assignment]
        machine.platters.cut_off()
        self.promises.check_disk(machine)
        refusal, process.refusal = process.refusal, None
        if isinstance(refusal, DirectoryRefused) and machine.reason_to_refuse:
            machine.on_refused(machine.reason_to_refuse)
        elif refusal is not None and not process.may_end_by(refusal):
            self._ledger.blame(f"a member's disk was refused: {refusal}")

    # ------------------------------------------------------------ the end

    def has_converged(self) -> bool:
        """Whether all engines that are there know what is decided, and nothing is on its way."""
        return all(self._is_there(m.process) for m in self.members if not m.is_away)

    def _is_there(self, process: ReplicaProcess | None) -> bool:
        if process is None or not process.is_open:
            return False
        state, roles = process.node.node.replica.state, process.member.roles
        count = len(self.decided)
        if not (state.is_normal and state.has_vote):
            return False
        if {state.head_op, state.commit_op, state.durable_op} != {count}:
            return False
        if roles.leads:
            return not process.engine.runtime.backend.node.uncommitted
        return roles.folded_op == count and not process.engine.runtime.core.detached

    def check_end(self) -> None:
        """All engines are equal, and all disks hold what is decided, as far as they keep it."""
        hashes = [batch.hash for batch in self.decided]
        for machine in self.members:
            process = machine.process
            assert process is not None
            self._blame(process, self.compared(process), "at the end")
            log: Any = process.node._log.storage
            self.check_store(process, log.superblock.store_op)
            if (fault := process.node.status().log_fault) and not _needs_rebuild(machine):
                self._ledger.blame(f"replica {machine.slot} calls a sound log damaged: {fault}")
            if log.superblock.base.op:
                process.world.marks.hit("log:let-go")
            if log.superblock.store_op:
                process.world.marks.hit("store:exchanged")
            if machine.disks_lost:
                machine.marks.hit(f"replace:by-{'log' if machine.platters.has_had(1) else 'store'}")
            base_op = log.superblock.checkpoint.op  # Damage before it is nobody's loss.
            found = log.batches(base_op + 1, len(hashes), 1 << 40)
            if [batch.hash for batch in found] != hashes[base_op:]:
                self._ledger.blame(
                    f"the disk of replica {machine.slot} holds {len(found)} decided batches behind"
                    f" {base_op}, or others, and there are {len(hashes)}"
                )


def _needs_rebuild(machine: Machine) -> bool:
    """Return whether an open would rebuild or refuse a machine's log (H-13)."""
    try:
        read_replica_log(SimDevice(machine.disk))
    except DirectoryRefused, AcknowledgedDataLost:
        return True
    return False
