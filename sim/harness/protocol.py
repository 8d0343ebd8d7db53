"""A harness of real replicas, in which the scenario controls every message and write.

    play.lead()                      advance time until there is a primary; returns its slot
    play.order(slot)                 the primary orders a batch; nothing is delivered yet
    play.settle()                    deliver messages and complete writes until none is pending
    play.cut(0, 1)                   cut the link between two members
    play.freeze(2)                   a member's writes do not complete
    play.crash(1, lands=True)        power fails; `lands` says whether pending writes landed
    play.start(1)

The protocol level's checkers run after each action. `check` ends the scenario: it stops the faults,
and fails unless the group converges.
"""

from __future__ import annotations

from collections import deque
from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING, Any, Final, TypeVar

from fusee.testing.world.trace import Trace
from fusee.vr.messages import Message
from sim.protocol.checkers import Checkers
from sim.protocol.logged_disk import LoggedDisk
from sim.protocol.member import Member
from sim.protocol.peer_numbers import connect, number_for, receiver_of
from sim.protocol.plan import draw_plan
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.vr.checkpoint.store_duties import StoreDuty, StoreOutcome
    from fusee.vr.messages import AnyMessage
    from fusee.vr.ready import Duty
    from sim.protocol.disk import MemberDisk

M = TypeVar("M", bound=Message)
MS: Final = 1_000_000
STEP_NS: Final = 10 * MS
STEPS_MAX: Final = 300
_ROUNDS_MAX: Final = 20_000


class ProtocolHarness:
    """Three members, in virtual time that advances only when the scenario says so."""

    members_count = 3
    member_class: type[Member] = Member

    def __init__(self) -> None:
        self.plan = draw_plan(0, frozenset())
        self.now_ns = STEP_NS
        self.trace = Trace()
        self.members: list[Member] = []
        self.sent: list[tuple[int, int, AnyMessage]] = []
        """Every message that was ever handed over: sender, receiver, message."""
        self._mail: deque[tuple[int, int, AnyMessage]] = deque()
        self._writes: deque[tuple[Member, Callable[..., None], int, Any]] = deque()
        self._cut: set[tuple[int, int]] = set()
        self._frozen: set[int] = set()
        self._held: set[tuple[int, type[Duty | StoreDuty | StoreOutcome]]] = set()
        self._stopped: set[int] = set()
        self._dropped: tuple[type[Message], ...] = ()
        self._ordered = 0
        self.form(self.members_count)

    def form(self, members: int, *, kept: int = 10_000) -> None:
        """Start a new group with this number of members.

        `kept` is the number of committed batches that each member keeps in memory.
        """
        self.plan = replace(self.plan, members=members, window=8, lag=256, kept=kept)
        self.checkers = Checkers()
        self._mail.clear()
        self._writes.clear()
        make = self.member_class
        self.members = [make(self, slot, self.make_disk(slot)) for slot in range(members)]
        for member in self.members:
            member.start()

    def make_disk(self, slot: int) -> MemberDisk | None:
        """Return a member's disk, or None to use the default model of a disk."""
        return None

    # ------------------------------------------------------------ what a member needs of a world

    def tick_ns(self) -> int:
        """Return 0: members tick only in `pass_time` and similar calls."""
        return 0

    def disk_ns(self) -> int:
        """Return 0: writes complete when the scenario calls `settle`."""
        return 0

    def at(self, when_ns: int, call: Callable[..., None], *values: Any) -> None:
        """Fail: only random pauses use this method, and a scenario has none."""
        raise AssertionError("a scenario has no random pauses")

    def later(self, delay_ns: int, call: Callable[..., None], *values: Any) -> None:
        """Queue a disk operation for `settle`. Ignore timers, because the scenario drives ticks."""
        member: Member = getattr(call, "__self__")  # noqa: B009
        if len(values) == 2:
            self._writes.append((member, call, values[0], values[1]))

    def may_be_garbage(self, slot: int, duty: Duty) -> bool:
        """Return False: only the scenario corrupts a disk."""
        return False

    def send(self, sender: int, number: int, message: AnyMessage) -> None:
        """Queue a message for `settle`, unless its link is cut or its kind is dropped."""
        receiver = receiver_of(self.members, sender, number)
        if receiver is None:
            return
        to = receiver.slot
        self.sent.append((sender, to, message))
        if (sender, to) not in self._cut and not isinstance(message, self._dropped):
            self._mail.append((sender, to, message))

    # ------------------------------------------------------------ the script

    def cut(self, *slots: int, one_way: bool = False) -> None:
        """Block all messages between the first member and the other given members."""
        first, *others = slots
        for other in others:
            self._cut.add((first, other))
            if not one_way:
                self._cut.add((other, first))

    def isolate(self, slot: int) -> None:
        """Cut a member off from all others."""
        self.cut(slot, *(m.slot for m in self.members if m.slot != slot))

    def mend(self) -> None:
        """Restore all links, resume stopped members, and let all writes complete again."""
        self._cut.clear()
        self._frozen.clear()
        self._held.clear()
        self._stopped.clear()
        self._dropped = ()

    def drop(self, *kinds: type[Message]) -> None:
        """Lose every message of these kinds from now on."""
        self._dropped = kinds

    def stop(self, slot: int) -> None:
        """Isolate a member and stop its ticks, as if its process were suspended."""
        self.isolate(slot)
        self._stopped.add(slot)

    def freeze(self, *slots: int) -> None:
        """Keep all writes of these members from completing."""
        self._frozen.update(slots)

    def thaw(self, slot: int) -> None:
        """Let the writes of a frozen member complete again."""
        self._frozen.discard(slot)

    def hold(self, slot: int, kind: type[Duty | StoreDuty | StoreOutcome]) -> None:
        """Keep one kind of write or run store operation from completing on a member."""
        self._held.add((slot, kind))

    def release(self, kind: type[Duty | StoreDuty | StoreOutcome]) -> None:
        """Undo `hold` for one kind, on all members."""
        self._held = {held for held in self._held if held[1] is not kind}

    def settle(self, writes: bool = True) -> None:
        """Deliver messages and complete writes, in order, until none is pending."""
        for _ in range(_ROUNDS_MAX):
            if self._mail:
                sender, to, message = self._mail.popleft()
                number = number_for(self.members[to], self.members[sender], message)
                if number is not None:
                    self.members[to].receive(number, message)
            elif not (writes and self._end_a_write()):
                return
        raise ScenarioFailed("the group never becomes idle")

    def _end_a_write(self) -> bool:
        for place, (member, call, life, duty) in enumerate(self._writes):
            is_held = (member.slot, type(duty)) in self._held
            if member.slot not in self._frozen and not is_held:
                del self._writes[place]
                call(life, duty)
                return True
        return False

    def end_writes(self) -> None:
        """Complete all pending writes, even frozen ones, but not the writes that they cause."""
        writes, self._writes = self._writes, deque()
        for _, call, life, duty in writes:
            call(life, duty)
        self.settle(writes=False)

    def pass_time(self, ms: int = 10) -> None:
        """Advance the time one heartbeat at a time, and settle after each."""
        for _ in range(max(1, ms * MS // STEP_NS)):
            self.now_ns += STEP_NS
            for member in self.members:
                if member.slot not in self._stopped:
                    member.tick()
            self.settle()

    def leader(self) -> int | None:
        """Return the slot of the primary with the highest view, or None if there is none."""
        leading = [m for m in self.members if m.is_up and m.state.is_normal and m.state.is_primary]
        return max(leading, key=lambda m: m.state.view).slot if leading else None

    def lead(self, *, other_than: int | None = None) -> int:
        """Advance the time until there is a primary, and return its slot."""
        for _ in range(STEPS_MAX):
            self.pass_time()
            slot = self.leader()
            if slot is not None and slot != other_than:
                return slot
        raise ScenarioFailed("no primary was elected")

    def order(self, slot: int, count: int = 1) -> None:
        """Have a primary propose batches, without delivering messages or completing writes."""
        for _ in range(count):
            self._ordered += 1
            if not self.members[slot].propose(self._ordered.to_bytes(4, "big")):
                raise ScenarioFailed(f"member {slot} orders nothing")

    def decide(self, slot: int, count: int = 1) -> None:
        """Have a primary propose batches, and settle after each."""
        for _ in range(count):
            self.order(slot)
            self.settle()

    def others(self, *slots: int) -> list[int]:
        """Return the slots of all members but these."""
        return [member.slot for member in self.members if member.slot not in slots]

    def said(self, slot: int, kind: type[M]) -> list[M]:
        """Return the messages of one kind that a member has sent, oldest first."""
        return [m for sender, _, m in self.sent if sender == slot and isinstance(m, kind)]

    def crash(self, slot: int, lands: bool = False) -> None:
        """Cut a member's power. All its pending writes reach the disk if `lands`, else none."""
        member = self.members[slot]
        member.end(lands=lands)
        self._mail = deque(mail for mail in self._mail if mail[1] != slot)

    def start(self, slot: int) -> None:
        """Start a member again."""
        self.members[slot].start()

    def lose_witness(self) -> int:
        """Commit op 2 without one member, then crash the primary and the other backup.

        Return that backup. While the old primary is down, it has the only copy of op 2.
        """
        leader = self.lead()
        self.decide(leader)
        witness, absent = self.others(leader)
        self.isolate(absent)
        self.decide(leader)
        self.crash(leader)
        self.crash(witness)
        return witness

    def expect(self, holds: bool, otherwise: str) -> None:
        """Raise `ScenarioFailed` with the text `otherwise` unless `holds` is true."""
        if not holds:
            raise ScenarioFailed(otherwise)

    def connect(self, slot: int) -> None:
        """Open new connections to a member, as after a restart."""
        connect(self.members, self.members[slot])

    def set_back(self, slot: int, copy: MemberDisk) -> None:
        """Start a member on an older copy of its disk."""
        self.members[slot].disk = copy
        self.checkers.begins_anew(slot)
        self.start(slot)

    # ------------------------------------------------------------ the end

    def current(self) -> list[Member]:
        """Return the group's current members, except the barred ones."""
        return [member for member in self.members if not member.disk.is_barred]

    def check(self) -> None:
        """Remove all faults, and check that the group converges with every acknowledged batch."""
        self.mend()
        for member in self.current():
            if not member.is_up:
                member.start()
        for _ in range(STEPS_MAX):
            self.pass_time()
            if self._is_together():
                self.checkers.at_the_end(self.current())
                return
        raise ScenarioFailed(f"the group does not converge: {self._describe()}")

    def _is_together(self) -> bool:
        decided = len(self.checkers.decided) - 1
        return all(
            m.state.is_normal
            and {m.state.head_op, m.state.commit_op, m.state.durable_op} == {decided}
            for m in self.current()
        )

    def _describe(self) -> str:
        return "; ".join(
            f"{m.slot}: {m.state.status.value} view {m.state.view}/{m.state.log_view}"
            f" head {m.state.head_op} durable {m.state.durable_op} commit {m.state.commit_op}"
            for m in self.members
        )


class RealLogHarness(ProtocolHarness):
    """A `ProtocolHarness` in which every member has the real log."""

    def make_disk(self, slot: int) -> LoggedDisk:
        """Return a disk with a log."""
        plan = self.plan
        return LoggedDisk(slot, plan.members, plan.kept, Random(slot), upkeep=0.0)
