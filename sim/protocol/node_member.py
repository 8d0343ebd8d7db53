"""A member that is driven by the real node and commit log, with a minimal engine on top.

    clients -> commit log -> node -> replica -> the world's disks and network
                          <- notifications, delayed

The engine is a list of what it appended and read. When its replica stops being primary, it removes
the uncommitted entries. The list must always match the log, and at the end all lists must be equal.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.ids import OpNumber, ShardId, Ticket
from fusee.engine.commit_log import BackupRole, PrimaryRole, Stopped
from fusee.log.batch import DATA, decode_batch, sections
from fusee.node.replicated_commit_log import ReplicatedCommitLog
from fusee.record.group import decode_section, encode_group
from fusee.vr.messages import Prepare, PrepareOk
from fusee.vr.ready import Write
from sim.protocol.member import Member, MemberWorld
from sim.protocol.short_path import CheckedNode
from sim.protocol.violation import Violation

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from fusee.engine.commit_log import Role
    from fusee.log.batch import Batch
    from fusee.log.superblock import BatchId
    from fusee.log.superblock import Member as Row
    from fusee.node.channel import NodeSnapshot
    from fusee.vr.messages import AnyMessage
    from fusee.vr.ready import Duty, ReadLog
    from fusee.vr.reconfig.members import MemberTable
    from sim.protocol.disk import MemberDisk

    OnDone = Callable[[BaseException | None], None]

NO_RECORDS = b"\x90"
READ_BYTES = 1_000


class _ProcessIo:
    """The clock, disk and network of one process, which end with it."""

    wants_seal = False

    def __init__(self, member: NodeMember) -> None:
        self._member = member
        self._life = member.life
        self.shipped_op = 0

    @property
    def _is_over(self) -> bool:
        return self._member.life != self._life

    def monotonic_ns(self) -> int:
        """What the machine says."""
        return self._member.now_ns

    def wall_us(self) -> int:
        """What the member's wall clock says."""
        return self._member.wall_us

    def send(self, slot: int, message: AnyMessage) -> None:
        """Check what is said, and hand it to the network."""
        member = self._member
        if isinstance(message, PrepareOk):
            member.world.checkers.acknowledged(member, message)
        elif isinstance(message, Prepare):
            batch = decode_batch(message.batch)
            self.shipped_op = batch.op
            member.world.checkers.proposed(member, batch)
        member.world.send(member.slot, slot, message)

    def set_members(self, table: MemberTable, non_voters: tuple[Row, ...]) -> None:
        """Go by another table of members."""
        self._member.update_members()

    def submit(self, duty: Duty, on_done: OnDone) -> None:
        """Begin a write."""
        member, world = self._member, self._member.world
        state = member.state
        last = duty.batches[-1] if isinstance(duty, Write) else None
        is_own = last is not None and state.is_primary and last.view == state.view
        if is_own and last is not None and state.others and last.op > self.shipped_op:
            raise Violation(f"member {member.slot} writes op {last.op} before it is sent (N-1)")
        world.checkers.owed.add(type(duty).__name__)
        member.under_way.append(duty)
        member.ends.append((duty, on_done))
        world.later(member.disk_ns(), member.finish, self._life, duty)

    def plan_read(self, asked: ReadLog) -> Callable[[], Sequence[Batch]]:
        """Return the function that reads what a member asked for."""
        self._member.world.checkers.owed.add("ReadLog")
        return lambda: self._member.disk.read(asked)

    def batches(self, from_op: int, until_op: int, bytes_max: int) -> Sequence[Batch]:
        """Return what the engine asked for, up to a batch that cannot be read."""
        found = []
        for op in range(from_op, until_op + 1):
            batch = self._member.disk.whole(op)
            if batch is None:
                break
            found.append(batch)
        return found

    def scrub_from(self, from_op: int) -> tuple[int, BatchId | None]:
        """See whether the log can still be read."""
        return self._member.disk.scrub_from(from_op)

    def submit_seal(self, on_done: OnDone) -> None:
        """Seals are the business of the byte level."""
        raise AssertionError("seals are not used here")


class NodeMember(Member):
    """A slot of the group, driven by `GroupNode`."""

    node: CheckedNode
    commit_log: ReplicatedCommitLog

    def __init__(self, world: MemberWorld, slot: int, disk: MemberDisk | None = None) -> None:
        super().__init__(world, slot, disk)
        self.ends: list[tuple[Duty, OnDone]] = []
        self.contents: list[str] = []
        """What the engine knows: every group that it appended or read, in order."""
        self.folded_op = 0
        self._awaited: PrimaryRole | None = None
        self._leads = False
        self._is_told = False
        self._is_pulling = False
        self.taken_back = 0
        """How many groups were undecided when it lost the lead, over all its lives."""
        self.fails: BaseException | None = None
        """What the next duty ends with."""

    def start(self) -> None:
        """Open the directory and join the group."""
        assert not self.is_up
        self.life += 1
        self.disk.boot(self.life.to_bytes(4, "big"))
        self.missed_ns = 0
        self.ends.clear()
        self.contents.clear()
        self.folded_op = 0
        self._awaited = None
        self._leads = self._is_told = False
        plan, life = self.world.plan, _ProcessIo(self)
        state = self.disk.replica_state(self.slot, plan.members, plan.limits)
        self.node = CheckedNode(state, life, life, self._publish)
        self.replica = self.node.replica
        self.update_members()
        self.commit_log = ReplicatedCommitLog(self.node, self.node.snapshot, life)
        self.commit_log.listen(self._commit, lambda: None, lambda stopped: None)
        self.commit_log.follow(self._change, lambda op: self._pull())
        self.node.start(life)
        self._after_input()
        self.world.later(self.world.tick_ns(), self._tick, self.life)
        self._pull()

    # ------------------------------------------------------------ inputs

    @property
    def leads(self) -> bool:
        """Whether the engine takes calls."""
        return self.is_up and self._leads

    @property
    def is_awake(self) -> bool:
        """Whether the process runs."""
        return self.is_up and self.paused_until_ns <= self.world.now_ns

    def tick(self) -> None:
        """Look at the time."""
        now_ns = self.world.now_ns
        if self.is_awake:
            late_ns, self.missed_ns = now_ns - (self.missed_ns or now_ns), 0
            self.node.on_tick(late_ns)
            self._after_input()
        elif self.is_up:
            self.missed_ns = self.missed_ns or now_ns

    def miss(self, op: int) -> None:
        """The engine asks for a batch that only the disk has, or had."""
        if self.is_awake:
            self.node.load(OpNumber(op))
            self._after_input()

    def receive(self, slot: int, message: AnyMessage) -> None:
        """A message has arrived."""
        if self.is_awake:
            self.node.on_message(slot, message)
            self._after_input()
        elif self.is_up:
            self._put_off(self.receive, slot, message)

    def connected(self, slot: int) -> None:
        """Somebody can be spoken to."""
        if self.is_awake:
            self.node.on_connected(slot)
            self._after_input()
        elif self.is_up:
            self._put_off(self.connected, slot)

    def disconnected(self, slot: int) -> None:
        """The connection to a member has ended."""
        if self.is_awake:
            self.node.on_disconnected(slot)
            self._after_input()

    def hand_over(self, slot: int) -> None:
        """Ask a primary to let another member lead."""
        if self.is_awake:
            self.node.hand_over(slot)
            self._after_input()

    def request_members(self, members: tuple[Row, ...]) -> bool:
        """Let an operator ask for other members; what comes of it is seen in the tables."""
        if self.is_awake:
            self.node.change(members, lambda is_done: None)
            self._after_input()
        return self.is_awake and self.state.pending_table is not None

    def finish(self, life: int, duty: Duty) -> None:
        """A write has ended, if its process still lives."""
        if life != self.life or not self.is_up:
            return
        if not self.is_awake:
            self.world.at(self.paused_until_ns, self.finish, life, duty)
            return
        place = next(i for i, (known, _) in enumerate(self.ends) if known is duty)
        _, on_done = self.ends.pop(place)
        self.under_way.remove(duty)
        failure, self.fails = self.fails, None
        if failure is None:
            self.disk.apply(duty)
        on_done(failure)
        self._after_input()

    def _after_input(self) -> None:
        """After each input."""
        if not self.is_up:
            return
        self.world.checkers.check_member(self)
        (reign, until_ns), state = self.node.may_act, self.state
        leads = state.is_normal and state.is_primary and state.view == reign
        if until_ns > self.now_ns and not leads:
            raise Violation(f"member {self.slot} may act, and leads no more (GN-4)")

    # ------------------------------------------------------------ clients

    def propose(self, payload: bytes) -> bool:
        """Let the engine append a group; say whether it did."""
        if not (self.is_awake and self._leads):
            return False
        name = payload.hex()
        self.contents.append(name)
        self.commit_log.append(ShardId(0), encode_group(name, 1, 0, NO_RECORDS))
        self.commit_log.flush()
        self._after_input()
        return True

    def read(self, token: int) -> bool:
        """Let a client ask for something; say whether this member takes the question."""
        if not (self.is_awake and self._leads):
            return False
        checkers = self.world.checkers
        checkers.asked(token)
        self.commit_log.confirm(lambda is_so: checkers.answered(self, token) if is_so else None)
        return True

    # ------------------------------------------------------------ the engine

    def _publish(self, news: NodeSnapshot) -> None:
        if news.stopped is not None:
            if not isinstance(news.stopped.reason, OSError):
                raise news.stopped.reason or Violation(f"member {self.slot} stops without a reason")
            self.end(lands=False)
            return
        if not self._is_told:
            self._is_told = True
            self.world.later(self.world.disk_ns(), self.notify_application, self.life, None)

    def notify_application(self, life: int, _: None) -> None:
        """The application has got round to the newest news."""
        if life != self.life or not self.is_up:
            return
        if not self.is_awake:
            self.world.at(self.paused_until_ns, self.notify_application, life, None)
            return
        self._is_told = False
        self.commit_log.on_snapshot(self.node.snapshot)

    def _commit(self, ticket: Ticket) -> None:
        if not self._leads:
            raise Violation(f"member {self.slot} hears of ticket {ticket} and does not lead (GN-3)")
        undecided = self.commit_log.appended - ticket
        self._check(len(self.contents) - undecided, self.commit_log.committed_op)

    def _change(self, role: Role) -> None:
        assert not isinstance(role, Stopped), "a process that has stopped is not told"
        if self._leads:
            undecided = self.commit_log.take_undecided()
            names = [decode_section(b"\x91" + group)[0].workflow_id for ((_, group),) in undecided]
            self.taken_back += len(names)
            kept = len(self.contents) - len(names)
            if self.contents[kept:] != names:
                raise Violation(f"member {self.slot} takes back {names}, and not what is undecided")
            del self.contents[kept:]
            self.folded_op = self.commit_log.committed_op
            self._check(kept, self.folded_op)
        self._leads = False
        self._awaited = None if isinstance(role, BackupRole) else role
        if isinstance(role, PrimaryRole) and role.start_op > len(self.world.checkers.decided):
            raise Violation(
                f"member {self.slot} leads, and what it inherited is not decided (GN-1)"
            )
        self._pull()

    def _pull(self) -> None:
        """Read what is decided; then lead, if this member is to."""
        if self._leads or self._is_pulling:
            return
        self._is_pulling = True
        while batches := self._read():
            for batch in batches:
                self.contents += _names(batch)
                self.folded_op = batch.op
        self._is_pulling = False
        if self._awaited is not None and self.folded_op == self._awaited.start_op - 1:
            self._check(len(self.contents), self.folded_op)
            self._leads, self._awaited = True, None

    def _read(self) -> Sequence[Batch]:
        """What memory lacks is loaded within the call here, and there for the second one."""
        from_op = OpNumber(self.folded_op + 1)
        return self.commit_log.read(from_op, READ_BYTES) or self.commit_log.read(
            from_op, READ_BYTES
        )

    def _check(self, count: int, op: int) -> None:
        """The first groups that the engine knows are those of the log, up to an op."""
        checkers = self.world.checkers
        checkers.check_member(self)
        if op >= len(checkers.decided):
            raise Violation(f"member {self.slot} counts on op {op}, which is not decided (GN-1)")
        frames = self.disk.frames[:op]
        if len(frames) == op:  # Its own disk may be slower than a quorum.
            names = [name for frame in frames for name in _names(frame.batch)]
            if names != self.contents[:count]:
                raise Violation(
                    f"member {self.slot}: the engine differs from the log up to op {op}"
                )

    def knows(self, op: int) -> bool:
        """Whether the engine has got so far, and wants no more."""
        if self._leads:
            return self.commit_log.committed_op == op and not self.commit_log.uncommitted
        return self.folded_op == op

    def check_engine(self) -> None:
        """At the end: the engine knows the whole log."""
        self._check(len(self.contents), len(self.world.checkers.decided) - 1)


def _names(batch: Batch) -> list[str]:
    if batch.kind != DATA:
        return []
    return [
        group.workflow_id for _, section in sections(batch) for group in decode_section(section)
    ]
