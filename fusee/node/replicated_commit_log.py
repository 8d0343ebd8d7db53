"""The commit log of an engine in a group.

    append ──> waiting ──flush──> AppendRequest ──> node ──> NodeSnapshot ──> commits, then roles

It runs on the application's loop, while the node runs on its own thread. It keeps each group of
records until that group is committed. If the replica stops being the primary, the engine takes back
the uncommitted groups, which may or may not survive (`take_undecided`).

`flush` does not wait for a write. It passes the appended records to the node, which forms batches
as fast as the replicas' disks allow.
"""

from collections import deque
from collections.abc import Callable
from itertools import chain, groupby
from typing import NoReturn

from fusee.base.errors import Overloaded
from fusee.base.ids import OpNumber, Reign, ShardId, Ticket
from fusee.base.limits import WAITING_CALLS_MAX, WINDOW_BYTES_MAX
from fusee.engine.commit_log import BackupRole, Pressure, PrimaryRole, Role, Stopped
from fusee.node.channel import AppendRequest, NodeHandle, NodeSnapshot, ReignProgress
from fusee.node.commit_log_base import CommitLogBase
from fusee.node.group_clock import GroupClock
from fusee.vr.tickets import Tickets
lazy from fusee.base.clock import Clock
lazy from fusee.log.batch import Batch

AtomicGroup = list[tuple[ShardId, bytes]]
"""The records appended under one ticket, in the form that `append_together` accepts."""


class ReplicatedCommitLog(CommitLogBase):
    """Implements `fusee.engine.commit_log.CommitLog` on top of a `NodeHandle`.

    The constructor takes the node's current snapshot. The engine must already have read the batches
    that are committed in it.
    """

    is_instant = False
    needs_seal = False
    """Always False, because the node seals the replica's log."""

    def __init__(self, node: NodeHandle, snapshot: NodeSnapshot, clock: Clock) -> None:
        super().__init__(GroupClock(node, clock), snapshot.ts_us)
        self.role: Role = snapshot.following
        self.format_level = snapshot.format_level
        self.reign = Reign(-1)
        """The reign that the tickets belong to, ended or not."""
        self.committed_op = snapshot.reached.committed_op
        """The batch that holds the ticket `committed`, or the last batch that the reign inherited.

        When the reign ends, the engine continues reading after this batch.
        """
        self._followed: BackupRole | None = None
        """The last backup role that was reported to the engine."""
        self._node = node
        self._snapshot = snapshot
        self._handed: deque[tuple[Ticket, int, list[tuple[Ticket, ShardId, bytes]]]] = deque()
        """The uncommitted requests, each with its last ticket, its size and its groups."""
        self._undecided: list[AtomicGroup] = []
        self._confirmations: deque[tuple[int, Callable[[bool], object]]] = deque()
        self._confirm_token = 0
        self._on_begun: Callable[[], object] | None = None
        """Called when the view after a handover has begun."""
        self._on_role: Callable[[PrimaryRole | BackupRole], None] = _no_listener
        self._on_decided: Callable[[OpNumber], None] = _no_listener
        self._refuse_appends()

    def follow(
        self,
        on_role: Callable[[PrimaryRole | BackupRole], None],
        on_decided: Callable[[OpNumber], None],
    ) -> None:
        """Set the callbacks for a role change, and for committed batches that became readable."""
        self._on_role = on_role
        self._on_decided = on_decided

    def _refuse_appends(self) -> None:
        """Refuse further appends, because only a primary may append."""
        self._use(Tickets())
        self.append = _refuse

    # ------------------------------------------------------------ CommitLog

    @property
    def may_act_until_ns(self) -> int:
        """The monotonic time until which this primary may start steps, or 0 on a backup."""
        reign, until_ns = self._node.may_act
        return until_ns if reign == self.reign and isinstance(self.role, PrimaryRole) else 0

    @property
    def whole_op(self) -> OpNumber:
        """The last committed op that is on the local disk."""
        return self._snapshot.whole_op

    def weigh(self, arrived_bytes: int = 0) -> None:
        """Recompute the backpressure. While the node is halted, all work is held back."""
        super().weigh(arrived_bytes)
        if self._snapshot.is_halted:
            self.pressure = Pressure.STOP_STEPS

    def read(self, from_op: OpNumber, bytes_max: int) -> list[Batch]:
        """Return committed batches from an op on, at least one if it is in memory.

        After a cache miss this returns nothing and starts a disk read. `on_decided` is called again
        when the batches are loaded.
        """
        found = self._node.decided.read(from_op, self._snapshot.decided_op, bytes_max)
        if not found and from_op <= self._snapshot.decided_op:
            self._node.load(from_op)
        return found

    def take_undecided(self) -> list[AtomicGroup]:
        """Return, once, the groups that the last reign left uncommitted, the oldest first.

        Only the batches that the next primary commits will show whether they survived.
        """
        undecided, self._undecided = self._undecided, []
        return undecided

    def confirm(self, then: Callable[[bool], object]) -> None:
        """Call `then(True)` once a quorum confirms that this node was primary after now (Q-1).

        If the reign ends first, `then` receives False, and the caller must ask the new primary.
        Raises `Overloaded` if too many confirmations are pending.
        """
        if not isinstance(self.role, PrimaryRole):
            then(False)
            return
        if len(self._confirmations) >= WAITING_CALLS_MAX:
            raise Overloaded("too many reads are waiting for a quorum; retry later")
        self._confirm_token += 1
        self._confirmations.append((self._confirm_token, then))
        self._node.confirm(self._confirm_token)

    def hand_over(self, slot: int | None, then: Callable[[], object]) -> None:
        """Hand over to a member, or with None to the best successor.

        `then` is called when a later view has begun on this node.
        """
        self._on_begun = then
        self._node.hand_over(slot)

    # ------------------------------------------------------------ called by the runtime

    @property
    def busy(self) -> bool:
        """Whether the node has uncommitted records of this engine, and so needs the GIL."""
        return bool(self._handed)

    @property
    def can_flush(self) -> bool:
        """Whether `flush` would pass anything to the node."""
        return bool(self.tickets.waiting)

    def flush(self) -> bool:
        """Pass the waiting records to the node. Return whether there were any."""
        tickets = self.tickets
        if not tickets.waiting:
            return False
        if tickets.bytes_uncommitted > WINDOW_BYTES_MAX:
            self.weigh()
        groups, size_bytes = tickets.hand_on()
        self.batches_written += 1
        self.bytes_flushed += size_bytes
        self._handed.append((tickets.appended, size_bytes, groups))
        self._node.order(AppendRequest(self.reign, groups, size_bytes, self.recent_us))
        return True

    def mark(self, expired: bytes = b"") -> bool:
        """Request a checkpoint mark (RS-9). Return False if this node is not the primary."""
        if not isinstance(self.role, PrimaryRole):
            return False
        self._node.mark(self.now_us(), expired)
        return True

    def seal_if_idle(self) -> bool:
        """Nothing to do here: see `needs_seal`."""
        return False

    def stop(self, reason: BaseException | None) -> None:
        """Stop the log and its node permanently."""
        self._node.stop(reason)
        self._end(Stopped(reason))

    # ------------------------------------------------------------ snapshots

    def on_snapshot(self, snapshot: NodeSnapshot) -> None:
        """Apply a new snapshot: report commits first and then role changes, each once (GN-3)."""
        if self.stopped is not None:
            return
        before, self._snapshot = self._snapshot, snapshot
        for reached in (snapshot.before, snapshot.reached):
            if reached.reign == self.reign and isinstance(self.role, PrimaryRole):
                self._commit(reached)
        # A confirmation in a later reign does not prove this reign's run table current.
        is_ours = snapshot.leading is not None and snapshot.leading.reign == self.reign
        while is_ours and self._confirmations and self._confirmations[0][0] <= snapshot.confirmed:
            self._confirmations.popleft()[1](True)
        if snapshot.stopped is not None:
            self._end(snapshot.stopped)
            return
        self.recent_us = max(self.recent_us, snapshot.ts_us)
        has_begun = snapshot.leading is None and snapshot.begun_view > before.begun_view
        if snapshot.following != self._followed or has_begun:
            self._become_backup(
                snapshot.following
            )  # Reported again once the view has begun (GN-9).
        if snapshot.leading is not None and snapshot.leading != self.role:
            self._become_primary(snapshot.leading)
        if self._on_begun is not None and snapshot.begun_view > self.reign:
            begun, self._on_begun = self._on_begun, None
            begun()
        is_more = snapshot.decided_op > before.decided_op or snapshot.whole_op > before.whole_op
        if is_more or snapshot.loads > before.loads:
            self._on_decided(snapshot.decided_op)
        if snapshot.is_halted != before.is_halted or snapshot.renewals != before.renewals:
            self.weigh()
            self._on_room()

    def _commit(self, reached: ReignProgress) -> None:
        tickets = self.tickets
        self.committed_op = reached.committed_op
        if reached.committed <= tickets.committed:
            return  # The protocol's own batches hold no tickets.
        tickets.committed = reached.committed
        while self._handed and self._handed[0][0] <= reached.committed:
            tickets.bytes_undecided -= self._handed.popleft()[1]
        was_pressed = self.pressure is not Pressure.NONE
        if was_pressed:
            self.weigh()
        self._on_commit(reached.committed)
        if was_pressed:
            self._on_room()

    def _become_backup(self, role: BackupRole) -> None:
        if isinstance(self.role, PrimaryRole):
            self._leave()
        self.format_level = self._snapshot.format_level
        self.role = self._followed = role
        self._on_role(role)

    def _leave(self) -> None:
        """End the reign: keep the uncommitted groups for the engine, and fail the confirmations."""
        handed = chain.from_iterable(groups for _, _, groups in self._handed)
        open_groups = (g for g in chain(handed, self.tickets.waiting) if g[0] > self.committed)
        self._undecided = [
            [(shard, group) for _, shard, group in together]
            for _, together in groupby(open_groups, key=lambda group: group[0])
        ]
        self._handed.clear()
        self._refuse_appends()
        asked, self._confirmations = self._confirmations, deque()
        for _, then in asked:
            then(False)

    def _become_primary(self, role: PrimaryRole) -> None:
        self.role, self.reign = role, role.reign
        self.committed_op = OpNumber(role.start_op - 1)
        self._undecided = []
        # Discard any time that this replica took from its own clock as a backup.
        self.recent_us = self._snapshot.ts_us
        self.inherited = self.recent_us, self._clock.monotonic_ns()
        self._use(Tickets())
        self.weigh()
        self._on_role(role)

    def _end(self, stopped: Stopped) -> None:
        if self.stopped is not None:
            return
        self.stopped = stopped
        if isinstance(self.role, PrimaryRole):
            self._leave()
            # A step in a thread may still finish. Accept its result, and discard it.
            self._use(Tickets())
        self.role = stopped
        self._on_stop(stopped)


def _refuse(shard: ShardId, group: bytes) -> NoReturn:
    raise AssertionError("only the engine of a primary appends")


def _no_listener(_: object) -> None:
    raise AssertionError("the node reported a role or commit before its engine was listening")
