"""One member: a real replica, its disk, and the driver between them, in virtual time."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol

from msgspec.structs import replace

from fusee.base.format_levels import NEWEST_LEVEL
from fusee.log.batch import BatchKind
from fusee.node.log_maintenance import LogScrubber
from fusee.vr.checkpoint.store_duties import Damaged, Made
from fusee.vr.messages import PrepareOk
from fusee.vr.ready import Install, Keep, Ready
from fusee.vr.replica import Replica
from fusee.vr.state import ReplicaState
from sim.protocol.bounds import check_queues
from sim.protocol.disk import TIMING, MemberDisk
from sim.protocol.short_path import check_replica
from sim.protocol.store import checkpoint_at

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

    from fusee.log.batch import Batch
    from fusee.log.superblock import Member as Row
    from fusee.vr.checkpoint.store_duties import StoreDuty
    from fusee.vr.log_selection import UndecidedBatch
    from fusee.vr.messages import AnyMessage
    from fusee.vr.ready import Duty, ReadLog
    from sim.protocol.checkers import Checkers
    from sim.protocol.plan import Plan


CLOCKS_APART_US = 250_000
BOOTS_APART_NS = 3_600_000_000_000


class MemberWorld(Protocol):
    """What a member needs from its world, which is a random seed's or a scenario's."""

    now_ns: int
    plan: Plan
    checkers: Checkers

    def at(self, when_ns: int, call: Callable[..., None], *values: Any) -> None:
        """Call at a virtual time."""
        ...

    def later(self, delay_ns: int, call: Callable[..., None], *values: Any) -> None:
        """Call after a while."""
        ...

    def tick_ns(self) -> int:
        """How long until the member looks at the time again."""
        ...

    def disk_ns(self) -> int:
        """How long a write takes."""
        ...

    def may_be_garbage(self, slot: int, duty: Duty) -> bool:
        """Whether a crash may leave a write unreadable."""
        ...

    def send(self, sender: int, to: int, message: AnyMessage) -> None:
        """Hand a message to the network."""
        ...


class Member:
    """One slot of the group. `life` numbers its processes; a crash cancels their pending work."""

    def __init__(self, world: MemberWorld, slot: int, disk: MemberDisk | None = None) -> None:
        self.world = world
        self.slot = slot
        self.disk = disk or MemberDisk()
        self.disk.found(slot, world.plan.members)
        self.numbers: dict[int, bytes] = {}
        """Whom its replica means by a number."""
        self._met: tuple[Row, ...] = ()
        self.readable_level = NEWEST_LEVEL
        self.timing = TIMING
        """The release and the settings with which it is started the next time."""
        self.life = 0
        self.paused_until_ns = 0
        self.missed_ns = 0
        """When a paused member should have looked at the time."""
        self.wall_ahead_us = slot * CLOCKS_APART_US
        """How far its wall clock is off: each is ahead of the one before."""
        self.up_ns = slot * BOOTS_APART_NS
        """How long its machine had been up before: no monotonic clock is that of another."""
        self.under_way: list[Duty] = []
        self._disk_until_ns = 0
        self._stored_op = 0
        """Up to here the run store has been told what is decided."""
        self.replica: Replica | None = None

    @property
    def state(self) -> ReplicaState:
        """The state of a member that is up."""
        assert self.replica is not None
        return self.replica.state

    @property
    def is_up(self) -> bool:
        """Whether the process lives."""
        return self.replica is not None

    @property
    def now_ns(self) -> int:
        """What the monotonic clock of its machine says."""
        return self.world.now_ns + self.up_ns

    @property
    def is_paused(self) -> bool:
        """Whether its process stands still."""
        return self.paused_until_ns > self.world.now_ns

    @property
    def wall_us(self) -> int:
        """What the member's wall clock says."""
        return self.world.now_ns // 1_000 + self.wall_ahead_us

    # ------------------------------------------------------------ life and death

    def start(self) -> None:
        """Open the directory and join the group."""
        assert not self.is_up
        self.life += 1
        self.disk.boot(self.life.to_bytes(4, "big"))
        self.missed_ns = 0
        self._stored_op = self.disk.store.applied.op
        plan = self.world.plan
        state = self.disk.replica_state(self.slot, plan.members, plan.limits)
        self.replica = Replica(
            replace(state, readable_level=self.readable_level, timing=self.timing, silence_ns=0)
        )
        self._scrubbing = LogScrubber(self.disk, self.replica)
        self.update_members()
        self._do(self.replica.on_recovered(self.now_ns))
        self._report_corrupt_store()
        self.world.later(self.world.tick_ns(), self._tick, self.life)

    def update_members(self) -> None:
        """Go by the replica's table of members from now on."""
        state = self.state
        rows = state.non_voters + state.table.members
        if rows != self._met:
            self._met = rows
            self.numbers = {row.slot: row.incarnation for row in rows}

    def lose_power(self, crash: Random) -> None:
        """End the process; what is being written lands, or not, or in part."""
        for duty in self.under_way:
            self.disk.land(duty, crash, self.world.may_be_garbage(self.slot, duty))
        self.end(lands=False)

    def end(self, *, lands: bool) -> None:
        """End the process; all that is being written has landed, or none of it."""
        for duty in self.under_way if lands else ():
            self.disk.apply(duty)
        self.under_way.clear()
        self.replica = None
        self.life += 1

    # ------------------------------------------------------------ inputs

    def _tick(self, life: int) -> None:
        if life == self.life and self.is_up:
            self.world.later(self.world.tick_ns(), self._tick, life)
            check_queues(self)
            self.tick()

    def tick(self) -> None:
        """Look at the time."""
        if self.replica is None:
            return
        if self.paused_until_ns > self.world.now_ns:
            self.missed_ns = self.missed_ns or self.world.now_ns
            return
        late_ns = self.world.now_ns - self.missed_ns if self.missed_ns else 0
        self.missed_ns = 0
        self._do(self.replica.on_tick(self.now_ns, late_ns))
        if self.replica is not None and (ready := self._scrubbing.tick(self.now_ns)) != Ready():
            self._do(ready)
        self._end_epoch()

    def miss(self, op: int) -> None:
        """The engine asks for a batch that only the disk has, or had."""
        if self.is_up and not self.is_paused:
            self._do(self._scrubbing.check_batch(op, self.now_ns))

    def corrupt_store(self) -> bool:
        """Let the run store prove to be damaged, if there is another one to be had."""
        is_one = self.replica is not None and not self.is_paused and self.disk.checkpoint.op > 0
        if is_one:
            self.disk.store.is_damaged = True
            self._report_corrupt_store()
        return is_one

    def _report_corrupt_store(self) -> None:
        if self.replica is not None and self.disk.store.is_damaged:
            self._do(self.replica.on_store(Damaged(0), self.now_ns))

    def receive(self, slot: int, message: AnyMessage) -> None:
        """A message has arrived."""
        if self.replica is None:
            return
        if self.paused_until_ns > self.world.now_ns:
            self._put_off(self.receive, slot, message)
            return
        self._do(self.replica.on_message(slot, message, self.now_ns))

    def connected(self, slot: int) -> None:
        """Somebody can be spoken to."""
        if self.replica is None:
            return
        if self.paused_until_ns > self.world.now_ns:
            self._put_off(self.connected, slot)
            return
        self._do(self.replica.on_connected(slot, self.now_ns))

    def _put_off(self, call: Callable[..., None], *values: Any) -> None:
        """Call when the pause is over. What waits in the sockets of a process ends with it."""
        life = self.life

        def wake() -> None:
            if life == self.life:
                call(*values)

        self.world.at(self.paused_until_ns, wake)

    def disconnected(self, slot: int) -> None:
        """The connection to a member has ended."""
        if self.replica is not None and self.paused_until_ns <= self.world.now_ns:
            self._do(self.replica.on_disconnected(slot, self.now_ns))

    def propose(self, payload: bytes) -> bool:
        """Let a client's batch be ordered; say whether it was."""
        replica = self.replica
        if replica is None or self.paused_until_ns > self.world.now_ns or not replica.can_propose:
            return False
        batch, ready = replica.propose([(0, payload)], self.wall_us)
        self.world.checkers.proposed(self, batch)
        self._do(ready)
        return True

    def mark(self) -> bool:
        """Let a mark be ordered, where every run store makes a checkpoint; say whether it was."""
        replica = self.replica
        if replica is None or self.paused_until_ns > self.world.now_ns or not replica.can_propose:
            return False
        batch, ready = replica.mark(self.wall_us)
        self.world.checkers.proposed(self, batch)
        self._do(ready)
        return True

    def request_members(self, members: tuple[Row, ...], level: int = 0) -> bool:
        """Let an operator ask for members or a level; say whether this one sees to it."""
        if self.replica is None or self.paused_until_ns > self.world.now_ns:
            return False
        is_taken = self.replica.request_members(members, level)
        self.update_members()
        return is_taken

    def withdraw_members(self, members: tuple[Row, ...]) -> None:
        """Let nobody wait for these members any more."""
        assert self.replica is not None
        self._do(self.replica.withdraw_members(members, self.now_ns))

    def _end_epoch(self) -> None:
        """Let the epoch end when its primary may."""
        if self.replica is not None and self.replica.may_end_epoch(self.now_ns):
            batch, ready = self.replica.end_epoch(self.world.now_ns // 1_000)
            self.world.checkers.proposed(self, batch)
            self._do(ready)

    def read(self, token: int) -> bool:
        """Let a client ask for something; say whether this member takes the question."""
        replica = self.replica
        if replica is None or self.paused_until_ns > self.world.now_ns:
            return False
        ready = replica.read(token, self.now_ns)
        if ready is None:
            return False
        self.world.checkers.asked(token)
        self._do(ready)
        return True

    def give_up(self, batch: UndecidedBatch) -> bool:
        """Let an operator give up a batch; say whether this member notes it."""
        return self.replica is not None and self.replica.give_up(batch)

    def hand_over(self, slot: int) -> None:
        """Ask a primary to let another member lead."""
        if self.replica is not None and self.paused_until_ns <= self.world.now_ns:
            self._do(self.replica.hand_over(slot, self.now_ns))

    # ------------------------------------------------------------ duties

    def _do(self, ready: Ready) -> None:
        world = self.world
        assert self.replica is not None
        check_replica(self.replica, ready, self.now_ns)
        world.checkers.check_member(self)
        life = self.life
        for token in ready.confirmed:
            world.checkers.answered(self, token)
        for to, message in ready.messages:
            if isinstance(message, PrepareOk):
                world.checkers.acknowledged(self, message)
            world.send(self.slot, to, message)
            if self.life != life:
                return  # Power was lost around that message.
        if ready.fault:
            world.checkers.barred(self, ready.fault)
            self.end(lands=True)
            return
        self.update_members()
        for duty in ready.duties:
            world.checkers.owed.add(_kind_of(duty))
            self.under_way.append(duty)
            world.later(self.disk_ns(), self.finish, life, duty)
        for asked in ready.reads:
            world.checkers.owed.add(type(asked).__name__)
            world.later(world.disk_ns(), self.read_done, life, asked)
        for asked in ready.store:
            world.checkers.owed.add(type(asked).__name__)
            world.later(self.disk_ns(), self.store_done, life, asked)
        self._feed_store()

    def _feed_store(self) -> None:
        """Let the run store apply what is decided and durable here (C-2)."""
        whole_op = self.state.whole_op
        if whole_op <= self._stored_op:
            return
        first_op = max(self._stored_op, self.disk.store.applied.op) + 1
        self._stored_op = whole_op
        batches = [self._batch(op) for op in range(first_op, self._stored_op + 1)]
        marks = [batch for batch in batches if batch.kind == BatchKind.CHECKPOINT_MARK]
        if marks:
            made = Made(checkpoint_at(marks[-1]))
            self.world.later(self.disk_ns(), self.store_done, self.life, made)

    def _batch(self, op: int) -> Batch:
        entry = self.state.tail.get(op)
        if entry is not None and entry.batch is not None:
            return entry.batch
        return self.disk.frames[op - 1].batch

    def store_done(self, life: int, duty: StoreDuty | Made) -> None:
        """The run store has done something, if its process still lives."""
        if life != self.life or self.replica is None:
            return
        outcome = self.disk.store.carry_out(duty)
        if outcome is None:
            return
        if isinstance(outcome, Made):
            self.world.checkers.check_checkpoint(self, outcome.checkpoint)
        self._do(self.replica.on_store(outcome, self.now_ns))

    def disk_ns(self) -> int:
        """How long until a duty ends that begins now: they take effect in order."""
        now_ns = self.world.now_ns
        self._disk_until_ns = max(self._disk_until_ns, now_ns + self.world.disk_ns())
        return self._disk_until_ns - now_ns

    def read_done(self, life: int, asked: ReadLog) -> None:
        """The disk has given what another member asked for."""
        if life == self.life and self.replica is not None:
            self._do(self.replica.on_read(asked, self.disk.read(asked), self.now_ns))

    def finish(self, life: int, duty: Duty) -> None:
        """A write has ended, if its process still lives."""
        if life != self.life or self.replica is None:
            return
        if self.paused_until_ns > self.world.now_ns:
            self.world.at(self.paused_until_ns, self.finish, life, duty)
            return
        self.under_way.remove(duty)
        self.disk.apply(duty)
        if isinstance(duty, Keep) and duty.is_fetched:
            self._stored_op = duty.checkpoint.op  # The new store may lack what the old one had.
        self._do(self.replica.on_done(duty, self.now_ns))


def _kind_of(duty: Duty) -> str:
    """Return what a duty is called in marks: the rare ones have names of their own."""
    if isinstance(duty, Install) and duty.checkpoint is not None:
        return "Install:followed" if duty.batches or duty.staged != duty.base else "Install:jumped"
    return "Keep:fetched" if isinstance(duty, Keep) and duty.is_fetched else type(duty).__name__
