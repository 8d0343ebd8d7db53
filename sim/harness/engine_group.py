"""A group whose log is a list, so that a test decides which engine is primary.

    group = Group(pace=random_pace)
    async with group.joined(workflows) as one, group.joined(workflows) as two:
        group.elect(one)
        ...
        group.elect(two, surviving=3)     the oldest three uncommitted groups of `one` survive

Everything above the log is the real code: engine, pump, steps and role changes. Tickets and batches
are real too, but no protocol runs, so the test chooses what a view change keeps.
"""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, TypeVar

from fusee.base.checksum import NO_HASH
from fusee.base.clock import FOREVER_NS
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.ids import OpNumber, Reign, Ticket, View
from fusee.embed.engine import Engine
from fusee.engine.commit_log import BackupRole, Pressure, PrimaryRole, Stopped
from fusee.engine.residency.timer_index import TimerIndex
from fusee.log.batch import build_batch
from fusee.runtime.backends.roles import Membership, RoleController
from fusee.runtime.backends.standalone import SEAL_SLOW_S, StandaloneBackend
from fusee.runtime.config import EngineConfig
from fusee.runtime.late_imports import import_late_modules
from fusee.runtime.service import Service
from fusee.runtime.store_sync.feeder import FeederParts, RunStoreService, StoreLink
from fusee.runtime.store_sync.startup import OpenedStore
from fusee.sdk.registry import Registry
from fusee.store.location import MemoryLocation
from fusee.store.validation import open_database
from fusee.testing.world.scheduler import START_US
from fusee.vr.tickets import Tickets
from sim.harness.engine_rpc import InMemoryRpc

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence

    from fusee.base.clock import Clock
    from fusee.base.ids import ShardId
    from fusee.client.local import LocalDispatcher
    from fusee.engine.commit_log import AtomicGroup
    from fusee.io.host.wakeup import Wake
    from fusee.log.batch import Batch
    from fusee.node.admin.handover import HandoverCallback
    from fusee.runtime.parts import EngineParts
    from fusee.sdk.workflow import Workflow

T = TypeVar("T")

import_late_modules()  # Or only a process's first simulation would read and import them (LI-1).


def at_once() -> bool:
    """Every batch commits in the next callback."""
    return True


class InMemoryReplica:
    """One engine of the group and its commit log, with the node methods that the pump calls."""

    is_instant = False
    format_level = NEWEST_LEVEL
    pressure = Pressure.NONE
    is_full = needs_seal = uncommitted = False
    batches_written = bytes_flushed = 0
    inherited = 0, 0

    def __init__(self, group: Group, slot: int) -> None:
        self.slot = slot
        self.may_act_until_ns = FOREVER_NS - 1  # It has others, and they always answer.
        self.stopped: Stopped | None = None
        self.reign = Reign(0)
        self.committed_op = OpNumber(0)
        self.on_append: Callable[[], None] = lambda: None
        self.tickets = Tickets()
        self.undecided: deque[tuple[Ticket, AtomicGroup]] = deque()
        self.line = InMemoryRpc(group, slot)
        self.has_quorum = True
        """Whether a quorum answers this member."""
        self.asked: list[Callable[[bool], object]] = []
        self.engine: Engine
        self._group = group
        self._is_ticking = False

    # ------------------------------------------------------------ GroupLog

    @property
    def appended(self) -> Ticket:
        return self.tickets.appended

    @property
    def committed(self) -> Ticket:
        return self.tickets.committed

    @property
    def recent_us(self) -> int:
        return self._group.now_us

    def now_us(self) -> int:
        return self._group.now_us

    def ahead_us(self) -> int:
        return 0

    def ignored_jump_us(self) -> int:
        return 0

    def weigh(self, arrived_bytes: int = 0) -> None:
        pass

    def slow(self, is_slow: bool) -> None:
        pass

    def append(self, shard: ShardId, group: bytes) -> Ticket:
        return self.append_together([(shard, group)])

    def append_together(self, groups: Sequence[tuple[ShardId, bytes]]) -> Ticket:
        assert self._group.primary is self, "only the primary appends"
        ticket = self.tickets.append_together(groups)
        self.undecided.append((ticket, list(groups)))
        self.on_append()
        return ticket

    def follow(
        self,
        on_role: Callable[[PrimaryRole | BackupRole], None],
        on_decided: Callable[[OpNumber], None],
    ) -> None:
        self.on_role, self.on_decided = on_role, on_decided

    def read(self, from_op: OpNumber, bytes_max: int) -> list[Batch]:
        return self._group.batches[from_op - 1 : from_op + 1]

    def take_undecided(self) -> list[AtomicGroup]:
        groups = [atomic for _, atomic in self.undecided]
        self.undecided.clear()
        return groups

    def confirm(self, then: Callable[[bool], object]) -> None:
        self.asked.append(then)
        asyncio.get_running_loop().call_soon(self._answer)

    def _answer(self) -> None:
        """Answer the pending confirmations, unless this member is a primary without a quorum."""
        leads = self._group.primary is self
        if self.has_quorum or not leads:
            asked, self.asked = self.asked, []
            for then in asked:
                then(leads)

    def follow_operators(self, on_asked: HandoverCallback) -> None:
        """Set the callback for an operator's handover request."""
        self.on_asked = on_asked

    def hand_over(self, slot: int | None, then: Callable[[], object]) -> None:
        """Schedule the election of `slot`, or of the group's `successor` if `slot` is None."""
        asyncio.get_running_loop().call_soon(self._hand_over, slot, then)

    def _hand_over(self, slot: int | None, then: Callable[[], object]) -> None:
        group = self._group
        successor = group.successor if slot is None else group.replicas[slot]
        if group.primary is self and successor is not None:
            group.elect(successor)
        then()

    # ------------------------------------------------------------ what the pump asks for

    def listen(
        self,
        on_commit: Callable[[Ticket], None],
        on_room: Callable[[], None],
        on_stop: Callable[[Stopped], None],
    ) -> None:
        self._on_commit, self._on_room, self._on_stop = on_commit, on_room, on_stop

    @property
    def busy(self) -> bool:
        return bool(self.tickets.in_batches)

    @property
    def can_flush(self) -> bool:
        return bool(self.tickets.waiting)

    def flush(self) -> bool:
        """Propose the waiting records as a batch, which may never be committed."""
        if not self.tickets.waiting:
            return False
        self._group.propose(self.tickets)
        if not self._is_ticking:
            self._tick()
        return True

    def _tick(self) -> None:
        """At each callback the group may commit the oldest batch."""
        self._is_ticking = self._group.primary is self and self.busy
        if self._is_ticking:
            asyncio.get_running_loop().call_soon(self._commit_next)

    @property
    def whole_op(self) -> OpNumber:
        """The last committed op. In this harness every member has all committed batches."""
        return OpNumber(len(self._group.batches))

    def _commit_next(self) -> None:
        if self._group.primary is self and self.busy and self._group.pace():
            self.committed_op = self._group.decide_next()
            ticket = self.tickets.commit(self.committed_op)
            while self.undecided and self.undecided[0][0] <= ticket:
                self.undecided.popleft()
            self._on_commit(ticket)
            self._on_room()
            self._group.notify_backups()
        self._tick()

    def seal_if_idle(self) -> bool:
        return True

    def stop(self, reason: BaseException | None) -> None:
        if self.stopped is None:
            self.stopped = Stopped(reason)
            self._on_stop(self.stopped)

    @property
    def member(self) -> RoleController:
        """The engine's role controller."""
        member = self.engine.runtime.controller
        assert isinstance(member, RoleController)
        return member


class Group:
    """The committed log and the current primary."""

    def __init__(self, pace: Callable[[], bool] = at_once, *, has_stores: bool = False) -> None:
        self.pace, self.has_stores = pace, has_stores
        self.now_us = START_US
        self.batches: list[Batch] = []
        self.replicas: list[InMemoryReplica] = []
        self.primary: InMemoryReplica | None = None
        self.successor: InMemoryReplica | None = None
        """Who leads when a primary closes; None where nobody else is there."""
        self.view = 0
        self.on_decided: Callable[[Batch], None] = lambda batch: None
        self._proposed: deque[Batch] = deque()
        self._cut: set[frozenset[int]] = set()

    # ------------------------------------------------------------ lines

    def is_linked(self, one: int, other: int) -> bool:
        """Return whether two members are connected."""
        return max(one, other) < len(self.replicas) and frozenset((one, other)) not in self._cut

    def cut(self, one: int, other: int) -> None:
        """Break the connection between two members, and notify both."""
        self._cut.add(frozenset((one, other)))
        self.replicas[one].line.on_disconnected(other)
        self.replicas[other].line.on_disconnected(one)

    def mend(self) -> None:
        """Restore all connections."""
        self._cut.clear()

    # ------------------------------------------------------------ the log

    def propose(self, tickets: Tickets) -> None:
        """Build the next batch from the waiting records."""
        before = [*self.batches[-1:], *self._proposed]
        op = OpNumber(before[-1].op + 1 if before else 1)
        batch = build_batch(
            group_id=bytes(16),
            epoch=0,
            view=self.view,
            op=op,
            prev=before[-1].hash if before else NO_HASH,
            commit_op=len(self.batches),
            ts_us=self.now_us,
            sections=tickets.take(op),
        )
        self._proposed.append(batch)

    def decide_next(self) -> OpNumber:
        """Commit the oldest proposed batch, and return its op."""
        batch = self._proposed.popleft()
        self.batches.append(batch)
        self.on_decided(batch)
        return batch.op

    def notify_backups(self) -> None:
        """Notify the backups that more batches are committed."""
        for replica in self.replicas:
            if replica is not self.primary:
                replica.on_decided(OpNumber(len(self.batches)))

    # ------------------------------------------------------------ views

    def depose(self, surviving: int = 0) -> None:
        """End the view. The oldest `surviving` uncommitted atomic groups are kept."""
        old, self.primary = self.primary, None
        self._proposed.clear()
        if old is None:
            return
        kept = [atomic for _, atomic in old.undecided][:surviving]
        self.view += 1
        old.on_role(BackupRole(View(self.view), (old.slot + 1) % len(self.replicas)))
        self.keep(kept)
        old.tickets = Tickets()
        old._answer()

    def keep(self, undecided: Iterable[AtomicGroup]) -> None:
        """Commit these atomic groups, as if the next primary had found them in its log."""
        tickets = Tickets()
        for atomic in undecided:
            tickets.append_together(atomic)
        while tickets.waiting:
            self.propose(tickets)
            self.decide_next()

    def elect(self, replica: InMemoryReplica, surviving: int = 0) -> None:
        """Start a new view with this member as its primary."""
        self.depose(surviving)
        self.view += 1
        self.primary = replica
        replica.reign = Reign(self.view)
        replica.committed_op = OpNumber(len(self.batches))
        for other in self.replicas:
            if other is not replica:
                other.on_role(BackupRole(View(self.view), replica.slot))
        replica.on_role(PrimaryRole(replica.reign, OpNumber(len(self.batches) + 1)))

    # ------------------------------------------------------------ members

    @asynccontextmanager
    async def joined(
        self, *workflows: Workflow[Any, Any], **options: Any
    ) -> AsyncIterator[InMemoryReplica]:
        """Open an engine that follows the group."""
        replica = InMemoryReplica(self, len(self.replicas))

        def assemble(clock: Clock, wake: Wake) -> StandaloneBackend:
            place = MemoryLocation()
            stored = OpenedStore(open_database(place, bytes(16), base_op=0), place, TimerIndex())
            fold = stored.recovery
            node: Any = replica
            membership = Membership(
                node, fold, replica.line, f"replica-{replica.slot}", replica.follow_operators
            )
            store = stored if self.has_stores else None
            return ScriptedBackend(node, fold.table, SEAL_SLOW_S, (), store, membership=membership)

        options.setdefault("config", EngineConfig(drain=0.0))
        registry = Registry(workflows, interceptors=options.pop("interceptors", ()))
        replica.engine = Engine(assemble, registry, **options)
        async with replica.engine:
            self.replicas.append(replica)
            yield replica

    async def settle(self) -> None:
        """Run the event loop until all engines are idle, without advancing the time."""
        quiet = 0
        while quiet < 5:
            await asyncio.sleep(0)
            quiet = 0 if any(self._is_busy(replica) for replica in self.replicas) else quiet + 1

    def _is_busy(self, replica: InMemoryReplica) -> bool:
        runtime = replica.engine.runtime
        core = runtime.core
        return bool(core.ready or core.background.is_busy or core.wakeup.is_awake or replica.busy)

    async def finish(self, awaitable: Awaitable[T]) -> T:
        """Await a result. Whenever the engines are idle, skip to the next timer."""
        task = asyncio.ensure_future(awaitable)
        try:
            while not task.done():
                await self.settle()
                running = [
                    replica for replica in self.replicas if replica.engine.runtime.runner.running
                ]
                if not task.done() and not running and not self.skip():
                    await asyncio.sleep(0.001)
            return task.result()
        finally:
            task.cancel()

    def skip(self) -> bool:
        """Advance the time to the primary's next timer. Return whether there was one."""
        if self.primary is None:
            return False
        runtime = self.primary.engine.runtime
        due_us = runtime.core.timers.next_due_us()
        if due_us is None:
            return False
        self.now_us = max(self.now_us, due_us)
        runtime.pump.wake()
        return True


class ScriptedBackend(StandaloneBackend, kw_only=True):
    """A backend without a disk or a node thread, whose engine follows the scripted group."""

    membership: Membership
    controller: RoleController | None = None

    def create_controller(self, parts: EngineParts) -> RoleController:
        self.controller = RoleController(parts, self.membership)
        return self.controller

    def create_services(self, parts: EngineParts, local: LocalDispatcher) -> list[Service]:
        assert self.controller is not None
        if self.stored is None:
            return [FollowerService(self.controller, None)]
        link = StoreLink(self.controller.roles.storable_op)
        store = RunStoreService(FeederParts.of(parts), local, self.directory, self.stored, link)
        return [FollowerService(self.controller, store), store]

    def start(self, parts: EngineParts) -> None:
        """Resume no run: the engine does that when it becomes the primary."""


class FollowerService(Service):
    """Folds the committed batches of the scripted group."""

    def __init__(self, controller: RoleController, store: RunStoreService | None) -> None:
        self._store = store
        self._controller = controller

    def tick(self) -> None:
        feeder = None if self._store is None else self._store.feeder
        self._controller.follow(is_slowed=feeder is not None and feeder.backpressure.is_slowed)
