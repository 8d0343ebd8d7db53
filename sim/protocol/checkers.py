"""Check the invariants of docs/internals/replication.md, which must hold under any faults.

J1  one batch is committed per op
J2  an acknowledged batch is never lost
J3  promises never go back
J4  a view has one primary, and one batch per op
J7  an acknowledgement is true of the disk
J11 a read reflects everything that was acknowledged before it was requested
J13 a batch's group time is never earlier than its predecessor's

`logs` compares the members' disks (J2, J5, J6), `convergence` checks J14, `bounds` J15, and
`format_levels` K-4.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.log.batch import BatchKind
from fusee.log.superblock import BatchId
from fusee.vr.messages import NOTHING
from fusee.vr.state import ReplicaStatus
from sim.protocol import bounds
from sim.protocol.format_levels import FormatLevels
from sim.protocol.logs import LogChecker
from sim.protocol.violation import Violation

if TYPE_CHECKING:
    from fusee.log.batch import Batch
    from fusee.log.superblock import Checkpoint
    from fusee.vr.messages import PrepareOk
    from sim.protocol.member import Member


_Seen = tuple[int, int, int, int, int, int, int, int, ReplicaStatus]
"""Life and generation of the log first; then all else of a member that seldom changes."""


class Checkers:
    """Receives events from the members and the world, and raises at the first violation."""

    def __init__(self) -> None:
        self.decided: list[bytes] = [NOTHING.hash]
        """Hash of every decided batch by op."""
        self.acked: dict[int, bytes] = {}
        """What a client was told is durable."""
        self._asked: dict[int, int] = {}
        """Token of a read -> what had been acknowledged when it was asked."""
        self.answers = 0
        self.owed: set[str] = set()
        """Kinds of duties that members had."""
        self.views: set[tuple[int, int]] = set()
        """Epoch and view of all that anybody has entered."""
        self.levels = FormatLevels()
        self._logs = LogChecker()
        self._seen: dict[int, _Seen] = {}
        self._commit_op: dict[tuple[int, int], int] = {}
        self._promised: dict[int, tuple[int, int, int]] = {}
        """Epoch, view and log view that a member may have shown to others."""
        self._anew: set[int] = set()
        """Whose directory is not what it was."""
        self._primaries: dict[tuple[int, int], int] = {}
        self._proposed: dict[tuple[int, int, int], bytes] = {}
        self._ends: dict[bytes, int] = {}
        """Batches that end an epoch, and which."""
        self._contents: dict[int, bytes] = {}
        """What the run stores hold at a mark."""
        self._ts_us: dict[bytes, int] = {}
        """Group time of every batch, by its hash."""

    def proposed(self, member: Member, batch: Batch) -> None:
        """J4: in one view one batch is ordered for an op. J13: group time never goes back."""
        bounds.check_ordered(member, batch)
        if batch.kind == BatchKind.EPOCH:
            self._ends[batch.hash] = batch.epoch
            self.levels.ordered(member, batch)
        if self._ends.get(batch.prev, -1) >= batch.epoch:
            raise Violation(f"op {batch.op} is ordered behind the end of epoch {batch.epoch} (M-2)")
        known = self._proposed.setdefault((batch.epoch, batch.view, batch.op), batch.hash)
        if known != batch.hash:
            raise Violation(
                f"member {member.slot} orders another op {batch.op} in view {batch.view}"
            )
        self._ts_us[batch.hash] = batch.ts_us
        back_us = self._ts_us.get(batch.prev, 0) - batch.ts_us
        if back_us > 0:
            raise Violation(f"member {member.slot} lets op {batch.op} be {back_us} us older (J13)")

    def begins_anew(self, slot: int) -> None:
        """The directory of a slot is another one now, and has promised nothing."""
        self._promised.pop(slot, None)
        self._anew.add(slot)

    def barred(self, member: Member, fault: str) -> None:
        """L-5: only a directory that is behind its member is barred."""
        if member.slot not in self._anew:
            raise Violation(f"member {member.slot} is barred, and was never set back: {fault}")

    def check_member(self, member: Member) -> None:
        """Look at a member after it has handled an input."""
        if member.replica is None:
            return
        state, disk = member.replica.state, member.disk
        # This runs with every event, and most change nothing of it.
        seen = (
            member.life,
            state.log_gen,
            state.epoch,
            state.table.format_level,
            state.view,
            state.saved_view,
            disk.view,
            disk.log_view,
            state.status,
        )
        last = self._seen.get(member.slot)
        if seen != last:
            self._seen[member.slot] = seen
            self.views.add((state.epoch, state.view))
            self._logs.add_member(member)
            if last is not None and last[0] == member.life and last[1] != state.log_gen:
                self._logs.installed(member)
            self._keeps_promises(member)
            self._leads_alone(member)
            self.levels.check_member(member)
        key = (member.slot, member.life)
        before = self._commit_op.get(key, 0)
        if state.commit_op < before:
            raise Violation(f"member {member.slot} decides less than before")
        if state.commit_op > before:
            self._commit_op[key] = state.commit_op
            self._decide(member, before)
            if last is not None and last[0] == member.life:  # An opening brings what it has read.
                bounds.check_memory(member)

    def _keeps_promises(self, member: Member) -> None:
        """J3. An epoch is promised with the view that it is entered with (M-9)."""
        state, disk = member.state, member.disk
        epoch, view, log_view = self._promised.get(member.slot, (0, 0, 0))
        if disk.view < view or disk.log_view < log_view:
            raise Violation(f"member {member.slot} went back from views {view, log_view} (J3)")
        if state.epoch < epoch:
            raise Violation(f"member {member.slot} went back from epoch {epoch} (J3)")
        if state.saved_view == state.view:
            epoch = state.epoch
        self._promised[member.slot] = (epoch, disk.view, disk.log_view)

    def _leads_alone(self, member: Member) -> None:
        """J4, and J2 where a view begins."""
        state = member.state
        if not (state.is_normal and state.is_primary):
            return
        leader = self._primaries.get((state.epoch, state.view))
        if leader is None:
            self._primaries[state.epoch, state.view] = member.slot
            self._logs.begun(member)
        elif leader != member.slot:
            raise Violation(f"members {leader} and {member.slot} both lead view {state.view}")

    def _decide(self, member: Member, before: int) -> None:
        state, disk = member.state, member.disk
        if disk.base_op > before:
            # It has taken a checkpoint: the last batch of that is all it knows.
            before = disk.base_op
            if disk.frames[before - 1].batch.hash != self.decided[before]:
                raise Violation(f"member {member.slot} installs a checkpoint of another log (J1)")
        for op in range(before + 1, state.commit_op + 1):
            found, prev = _batch_at(member, op)
            if op < len(self.decided):
                if self.decided[op] != found:
                    raise Violation(f"op {op}: member {member.slot} decides another batch (J1)")
                continue
            if op != len(self.decided) or prev != self.decided[op - 1]:
                raise Violation(f"op {op}: what member {member.slot} decides is not the next (J1)")
            self.decided.append(found)
            if op == state.commit_op:
                self._logs.decided(member, BatchId(op, found), self._anew)
        if state.is_normal and state.is_primary:
            for op in range(before + 1, state.commit_op + 1):
                self.acked[op] = self.decided[op]

    def check_checkpoint(self, member: Member, checkpoint: Checkpoint) -> None:
        """J9: run stores hold the same at the same mark, and it is decided."""
        if self.decided[checkpoint.op] != checkpoint.hash:
            raise Violation(
                f"member {member.slot} applies op {checkpoint.op}, which is not decided"
            )
        known = self._contents.setdefault(checkpoint.op, checkpoint.content_id)
        if known != checkpoint.content_id:
            raise Violation(f"member {member.slot} holds something else at op {checkpoint.op} (J9)")

    def asked(self, token: int) -> None:
        """A member takes a question."""
        self._asked[token] = max(self.acked, default=0)

    def answered(self, member: Member, token: int) -> None:
        """J11: a member answers from what it knows now."""
        known, wanted = member.state.commit_op, self._asked.pop(token)
        self.answers += 1
        if known < wanted:
            raise Violation(
                f"member {member.slot} answers a read from op {known}, and op {wanted} had been"
                " acknowledged before it was asked (J11)"
            )

    def acknowledged(self, member: Member, message: PrepareOk) -> None:
        """J7: an ack is of a durable view, a durable log view, and a whole prefix."""
        disk = member.disk
        if disk.view < message.view or disk.log_view != message.view:
            raise Violation(f"member {member.slot} acknowledges in a view that it may forget (J7)")
        if not disk.holds(message.durable):
            raise Violation(f"member {member.slot} acknowledges op {message.durable.op} without it")

    def at_the_end(self, members: list[Member]) -> None:
        """J2 and J9, once everything has converged."""
        for member in members:
            disk = member.disk
            frames, stored = disk.frames, disk.store.applied
            if stored.op < disk.base_op or self.decided[stored.op] != stored.hash:
                raise Violation(f"member {member.slot} has neither log nor checkpoint (C-4)")
            if self._contents.get(stored.op, stored.content_id) != stored.content_id:
                raise Violation(f"member {member.slot} holds something else at op {stored.op} (J9)")
            for op, known in self.acked.items():
                if op <= disk.base_op:
                    continue
                if op > len(frames) or frames[op - 1].batch.hash != known:
                    raise Violation(
                        f"op {op} was acknowledged, and member {member.slot} lacks it (J2)"
                    )


def _batch_at(member: Member, op: int) -> tuple[bytes, bytes]:
    """Return hash and predecessor of a batch in a member's log, in memory or on its disk."""
    entry = member.state.tail.get(op)
    if entry is not None and entry.hash and entry.prev:  # Else it lies in a gap.
        return entry.hash, entry.prev
    batch = member.disk.frames[op - 1].batch
    return batch.hash, batch.prev
