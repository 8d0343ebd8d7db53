"""A group in virtual time: events, network, faults, clients, and a final phase without faults."""

from __future__ import annotations

from collections import Counter
from heapq import heappop, heappush
from typing import TYPE_CHECKING, Any, Final

from fusee.testing.world.coverage import Marks
from fusee.testing.world.outcome import Stuck
from fusee.testing.world.seeds import stream
from fusee.testing.world.trace import Trace
from fusee.vr.messages import (
    DoViewChange,
    ExitView,
    Prepare,
    PrepareOk,
    StartView,
    decode,
    encode,
)
from fusee.vr.ready import Write
from sim.protocol.bit_rot import BitRot
from sim.protocol.bounds import left_over
from sim.protocol.checkers import Checkers
from sim.protocol.connections import Connections
from sim.protocol.convergence import ConvergenceChecker, StableViewChecker
from sim.protocol.excess_damage import ExcessDamage
from sim.protocol.links import Links
from sim.protocol.member import Member
from sim.protocol.operator import Operator
from sim.protocol.peer_numbers import number_for, receiver_of
from sim.protocol.restored_disk import SnapshotRestore
from sim.protocol.upgrade import Upgrade

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.vr.messages import AnyMessage
    from fusee.vr.ready import Duty
    from sim.protocol.disk import MemberDisk
    from sim.protocol.plan import Plan

MS: Final = 1_000_000
FAULTS_END_NS: Final = 3_000 * MS
PEACE_NS: Final = 30_000 * MS
EVENTS_MAX: Final = 400_000
_LOOP_SHARE: Final = 0.25
_POINTS: Final = (PrepareOk, DoViewChange, StartView, Prepare, ExitView)


class World:
    """The state of one seed."""

    def __init__(
        self,
        seed: int,
        plan: Plan,
        make_disk: Callable[[int], MemberDisk] | None = None,
        *,
        has_operator: bool = False,
        is_restored: bool = False,
        is_beyond: bool = False,
        is_upgraded: bool = False,
    ) -> None:
        self.plan = plan
        self.now_ns = 0
        self.is_peace = False
        self.trace = Trace()
        self.counters: Counter[str] = Counter()
        self.marks = Marks()
        self.checkers = Checkers()
        self.crash = stream(seed, "crash")
        self._net = stream(seed, "net")
        self._disk = stream(seed, "disk")
        self._time = stream(seed, "time")
        self._fate = stream(seed, "fate")
        self._marks = stream(seed, "marks")
        self._queue: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        self._count = 0
        self._links = Links(self, seed)
        self._peace_ns = 0
        self._ordered = 0
        self._asked = 0
        self._away: list[Member] = []
        self._calm = StableViewChecker()
        self._gathering = ConvergenceChecker()
        self.members = [
            Member(self, slot, make_disk and make_disk(slot)) for slot in range(plan.members)
        ]
        self.operator = Operator(self, seed) if has_operator else None
        self._restored = SnapshotRestore(self, seed) if is_restored else None
        self._beyond = ExcessDamage(self, seed) if is_beyond else None
        self._upgrade = Upgrade(self, seed) if is_upgraded else None
        self._decay = BitRot(self, seed)
        self._lost: set[int] = set()

    # ------------------------------------------------------------ time

    def at(self, when_ns: int, call: Callable[..., None], *values: Any) -> None:
        """Call later, at a virtual time."""
        self._count += 1
        heappush(self._queue, (when_ns, self._count, call, values))

    def later(self, delay_ns: int, call: Callable[..., None], *values: Any) -> None:
        """Call after a while."""
        self.at(self.now_ns + delay_ns, call, *values)

    def tick_ns(self) -> int:
        """How long until a member looks at the time again."""
        return 4 * MS + int(self._time.random() * 2 * MS)

    def note(self, code: str, *values: int | str) -> None:
        """Add to the trace."""
        self.trace.add(self.now_ns // 1_000, code, *values)

    def _soon(self, mean_ns: int) -> int:
        return 1 + int(self._fate.expovariate(1 / mean_ns))

    # ------------------------------------------------------------ the run

    def run(self) -> None:
        """Faults first, then none; raises `Broken`, `Stuck`, or what our code raises."""
        self._connections = Connections(self.members)
        for member in self.members:
            member.start()
            self._connections.begin(member)
        self.later(1, self._client)
        self.later(self._soon(self.plan.crash_every_ns), self._crash)
        self.later(self._soon(self.plan.pause_every_ns), self._pause)
        self._links.start()
        for part in (self.operator, self._decay, self._restored, self._beyond, self._upgrade):
            if part is not None:
                part.start()
        if self.plan.has("handover"):
            self.later(self._soon(300 * MS), self._hand_over)
        while not (self.is_peace and self._count % 16 == 0 and self._has_ended()):
            self.now_ns, _, call, values = heappop(self._queue)
            call(*values)
            self.counters["events"] += 1
            if not self.is_peace and (
                self.now_ns > FAULTS_END_NS or self._ordered >= self.plan.batches
            ):
                self._make_peace()
            if self.is_peace and self.now_ns > self._peace_ns + PEACE_NS:
                raise Stuck(self._describe())
            if self.counters["events"] > EVENTS_MAX:
                raise Stuck("too many events; " + self._describe())
        for duty in self.checkers.owed:
            self.marks.hit(f"duty:{duty}")
        if self._restored is not None:
            self._restored.check()
        self.counters["reads"] = self.checkers.answers
        self.counters["decided"] = len(self.checkers.decided) - 1

    def _describe(self) -> str:
        parts = [f"decided {len(self.checkers.decided) - 1}"]
        for member in self.members:
            if member.is_up:
                state = member.state
                parts.append(
                    f"{member.slot}: {state.status.value} view {state.view}/{state.log_view}"
                    f" head {state.head_op} durable {state.durable_op} commit {state.commit_op}"
                    + "".join(f", keeps {what}" for what in left_over(member))
                )
        return "; ".join(parts)

    def _make_peace(self) -> None:
        self.is_peace = True
        self._peace_ns = self.now_ns
        self._gathering.begin(self.checkers.views)
        self._links.mend()
        self.note("peace")
        self._away = self._fate.sample(self.members, self.plan.away)
        for member in self.members:
            if member in self._away:
                if member.is_up:
                    member.lose_power(self.crash)
            elif not member.is_up:
                self.later(MS, self._start, member)

    def _has_ended(self) -> bool:
        if self._has_converged():
            self.checkers.at_the_end(self.current())
            return True
        return self._beyond is not None and self._beyond.has_stopped(self._peace_ns)

    def _has_converged(self) -> bool:
        self.counters["views-in-peace"] = self._gathering.count(self.checkers.views)
        if not self._are_together():
            return False
        if self._away:
            self.marks.hit("end:without-some")
            self._peace_ns = self.now_ns
            for member in self._away:
                self._start(member)
            self._away = []
            return False
        members = self.current()
        return self._calm.has_lasted(self.now_ns, members) and not any(map(left_over, members))

    def _are_together(self) -> bool:
        if self.operator is not None and not self.operator.is_done:
            return False
        if self._upgrade is not None and not (self._away or self._upgrade.is_done):
            return False
        decided = len(self.checkers.decided) - 1
        for member in self.current():
            if member in self._away:
                continue
            if not member.is_up or member.is_paused:
                return False
            state = member.state
            if not state.is_normal or {state.head_op, state.commit_op, state.durable_op} != {
                decided
            }:
                return False
        return self._decay.is_mended()

    # ------------------------------------------------------------ disks and network

    def disk_ns(self) -> int:
        """How long one write takes."""
        mean_ns = min(self.plan.disk_ns, MS) if self.is_peace else self.plan.disk_ns
        if not self.is_peace and self._disk.random() < self.plan.slow_disk:
            return int(self._disk.random() * 80 * MS)
        return 20_000 + int(self._disk.expovariate(1 / mean_ns))

    def may_be_garbage(self, slot: int, duty: Duty) -> bool:
        """Whether a crash may leave this write unreadable: one copy of a batch at most.

        Of several batches in a write the first that did not land whole is the end.
        """
        return (
            isinstance(duty, Write)
            and len(duty.batches) == 1
            and duty.batches[0].op % self.plan.members == slot
            and self.crash.random() < self.plan.garbage
        )

    def send(self, sender: int, number: int, message: AnyMessage) -> None:
        """Hand a message to the network. `number` is the sender's for who is to hear it."""
        random, plan = self._net, self.plan
        self.counters["messages"] += 1
        receiver = receiver_of(self.members, sender, number)
        if receiver is None:
            return
        to = receiver.slot
        if not self.is_peace:
            if (sender, to) in self._links.cut or random.random() < plan.loss:
                self.counters["fault:lost-message"] += 1
                return
            if isinstance(message, _POINTS) and random.random() < plan.point:
                victim = self.members[random.choice((sender, sender, to))]
                delay_ns = random.choice((0, 0, 1, 5)) * MS
                self.later(delay_ns, self._strike, victim, victim.life, type(message).__name__)
        if plan.wire:
            message = decode(encode(message))
        delay_ns = self._delay_ns()
        lives = self.members[sender].life, receiver.life
        self.later(delay_ns, self._arrive, sender, receiver, lives, message)
        if not self.is_peace and random.random() < plan.duplicate:
            self.counters["fault:duplicate"] += 1
            again_ns = delay_ns + int(random.expovariate(1 / (30 * MS)))
            self.later(again_ns, self._arrive, sender, receiver, lives, message)

    def _arrive(
        self, sender: int, receiver: Member, lives: tuple[int, int], message: AnyMessage
    ) -> None:
        if self._links.clogged and (link := (sender, receiver.slot)) in self._links.clogged:
            self._links.hold(link, self._arrive, sender, receiver, lives, message)
            return
        member = self.members[sender]
        if not self._connections.carries(member, receiver, lives, message):
            return
        number = number_for(receiver, member, message)
        if number is not None:
            receiver.receive(number, message)

    def _delay_ns(self) -> int:
        mean_ns = min(self.plan.delay_ns, 2 * MS) if self.is_peace else self.plan.delay_ns
        delay_ns = 20_000 + int(self._net.expovariate(1 / mean_ns))
        if not self.is_peace and self._net.random() < self.plan.delay_tail:
            delay_ns += int(self._net.random() * 30 * MS)
        return delay_ns

    # ------------------------------------------------------------ clients

    def _client(self) -> None:
        if self._ordered < self.plan.batches:
            payload = self._ordered.to_bytes(4, "big")
            is_mark = self._marks.random() < self.plan.mark
            for member in self.members:
                if is_mark:
                    self._ordered += member.mark()
                elif member.propose(payload):
                    self._ordered += 1
                    payload = self._ordered.to_bytes(4, "big")
                self._ask(member)
        self.later(self._soon(self.plan.load_ns), self._client)

    def _ask(self, member: Member) -> None:
        self._asked += member.read(self._asked)

    # ------------------------------------------------------------ faults

    def current(self) -> list[Member]:
        """Return the members that the group has now."""
        members = self.members if self.operator is None else self.operator.current()
        return [member for member in members if not member.disk.is_barred]

    def lose(self, member: Member) -> None:
        """Let a member end for good, and its disk with it."""
        self._lost.add(member.slot)
        if member.is_up:
            member.lose_power(self.crash)

    def restart(self, member: Member) -> None:
        """End a member's process and start another at once."""
        member.lose_power(self.crash)
        self._start(member)

    def _start(self, member: Member) -> None:
        if not (member.is_up or member.disk.is_barred or member.slot in self._lost):
            if not self.is_peace:
                self._decay.at_rest(member, self._fate)
            if self._restored is not None:
                self._restored.before_start(member)
            member.start()
            self._connections.begin(member)
            self.counters["recoveries"] += 1
            self.note("start", member.slot, member.state.head_op, member.state.status.value)
            if member.disk.unknown is not None:
                self.marks.hit("start:unknown")
            if self.plan.has("crash-loop") and self.crash.random() < _LOOP_SHARE:
                # Within its first writes, where it makes up for the last crash.
                delay_ns = int(self.crash.random() * 4 * self.plan.disk_ns)
                self.later(delay_ns, self._strike, member, member.life, "again")

    def _strike(self, member: Member, life: int, around: str) -> None:
        if member.is_up and member.life == life and not self.is_peace:
            self.marks.hit(f"crash:{around}")
            self.cut_power(member)

    def cut_power(self, member: Member) -> None:
        """Let a member crash, and come back after a while."""
        self.counters["crashes"] += 1
        self.note("crash", member.slot)
        was_primary = member.state.is_normal and member.state.is_primary
        member.lose_power(self.crash)
        if was_primary:
            self.marks.hit("crash:primary")
        back_ns = self.crash.choice((2, 40, 150)) * MS
        self.later(1 + int(self.crash.expovariate(1 / back_ns)), self._start, member)
        if self.plan.has("disconnect") and self._fate.random() < 0.7:
            self.counters["fault:disconnect"] += 1
            for other in self.members:
                if other is not member:
                    self.later(self._delay_ns(), other.disconnected, member.slot)

    def _crash(self) -> None:
        if self.is_peace:
            return
        up = [member for member in self.members if member.is_up]
        is_all = self.plan.has("crash-all") and self._fate.random() < 0.2
        if up:
            for member in up if is_all else [self._fate.choice(up)]:
                self.cut_power(member)
            if is_all:
                self.marks.hit("crash:all")
        self.later(self._soon(self.plan.crash_every_ns), self._crash)

    def _pause(self) -> None:
        if self.is_peace:
            return
        member = self._fate.choice(self.members)
        # The end of a pause never moves, not for the peace either: writes that wait for it would
        # be overtaken by later ones, which no disk of ours does.
        if not member.is_paused:
            member.paused_until_ns = self.now_ns + self._soon(150 * MS)
            self.at(member.paused_until_ns, self._ask, member)  # What has waited meanwhile.
            self.counters["fault:pause"] += 1
        self.later(self._soon(self.plan.pause_every_ns), self._pause)

    def _hand_over(self) -> None:
        if self.is_peace:
            return
        for member in self.members:
            leads = member.is_up and member.state.is_normal and member.state.is_primary
            if leads and member.state.others:
                self.counters["fault:handover"] += 1
                member.hand_over(self._fate.choice(member.state.others))
        self.later(self._soon(300 * MS), self._hand_over)
