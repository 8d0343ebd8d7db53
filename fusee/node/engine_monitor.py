"""Find out on the node's thread whether the replica's engine could lead (GN-20, GN-21).

The node replicates and votes while the application's loop is blocked, and needs no encryption key.
So the protocol alone would take such a replica for a good successor.
"""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from fusee.admin.health.checks import LOOP_SILENT_MS_MAX
from fusee.base.deploy_verdict import DeployState, DeployVerdict
from fusee.base.logging import logger
from fusee.base.replica_settings import ReplicaSettings, is_of_server, lacks_listener
from fusee.engine.encryption.key_agreement import GroupKeys
from fusee.io.host.loop_probe import LoopProbe
from fusee.node.hang_timer import HangTimer
from fusee.node.starvation_timer import StarvationTimer
from fusee.vr import hangs
from fusee.vr.messages import WORKERS_REACH
lazy from fusee.base.clock import Clock
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.node.group_node import GroupNode
lazy from fusee.vr.announcements import Announcement

LOGGER = logger("fusee.node")
PROBE_EVERY_NS = 1_000_000_000
_RANK_AS_MISSING_CODE = 1_000
"""A primary of an older release knows no deploy check, but avoids a backup that lacks code."""


class KnownPrimary(NamedTuple):
    """The primary of a view that has begun."""

    view: int
    is_self: bool
    deploy_rank: int
    settings: ReplicaSettings | None
    head_op: int
    """The end of its log. A new primary does not know yet how much of that is committed."""
    is_idle: bool
    """Whether its engine does not lead, as while it waits for a better build (DC-13)."""


class EngineMonitor:
    """Probes the engine's loop, and tells the node's status and its handover policy."""

    def __init__(self, node: GroupNode, wake_engine: Wake, wake_node: Wake, clock: Clock) -> None:
        self.on_announced: Callable[[], None] | None = None
        """Called on the engine's thread after a peer has announced other settings than before."""
        self.has_workers: Callable[[], bool] = bool
        """Returns, on the node's thread, whether workers reach this server (PG-5)."""
        self.hang_timer = HangTimer()
        self._node = node
        self._wake_engine = wake_engine
        self._wake_node = wake_node
        self._announced: dict[bytes, Announcement] = {}
        self._judged: object = None
        """The announcements and the member table from which `lacks_listener` was derived."""
        self._clock = clock
        self._probe = LoopProbe(wake_engine, clock)
        self._election_probe = LoopProbe(wake_engine, clock)
        self._due_ns = 0
        self._slowness = ""
        """Set while this server is too slow to lead (PG-9)."""
        self._key_problem = ""
        """The last that the engine has reported."""
        settings = node.replica.state.settings
        self._starvation: StarvationTimer | None = None
        """Only a server has one: an application's steps would starve the next primary too."""
        if settings is not None and is_of_server(settings):
            self._starvation = StarvationTimer(wake_engine, wake_node, clock)
        if settings is not None and settings.checks_deploy:  # The node votes before it can begin.
            self._take_verdict(DeployVerdict(DeployState.CHECKING))

    # ------------------------------------------------------------ the engine's thread

    def keys(self) -> GroupKeys:
        """Any thread: return what this replica knows about the current members' settings."""
        state = self._node.replica.state
        assert state.settings is not None, "only an engine that has announced its keys asks"
        rows = [row for row in state.table.members if row.incarnation != state.incarnation]
        known = list(filter(None, (state.announced.get(row.incarnation) for row in rows)))
        peers = tuple(one.settings for one in known if one.settings is not None)
        older, unknown = len(known) - len(peers), len(rows) - len(known)
        return GroupKeys(state.settings, peers, older, unknown, state.quorum)

    def note_key_problem(self, problem: str) -> None:
        """Report why the engine's keys keep it from leading, or with "" that they do not."""
        if problem != self._key_problem:
            self._key_problem = problem
            self._wake_node(partial(self._take_key_problem, problem))

    def note_key_in_use(self, key_id: str) -> None:
        """Report the key with which the engine encrypts, or "" for none. Only operators use it."""
        self._node.tracker.key_id = key_id

    def note_missing_code(self, missing: tuple[str, ...]) -> None:
        """Report the code that open runs or schedules need and the engine lacks (AD-22)."""
        self._node.tracker.missing_code = missing

    def note_verdict(self, verdict: DeployVerdict) -> None:
        """Report the verdict of the engine's deploy check (DC-8)."""
        self._wake_node(partial(self._take_verdict, verdict))

    def note_accepted(self, builds: dict[str, int]) -> None:
        """Announce the accepted builds to each member that connects from now on (DC-11)."""
        self._wake_node(partial(self._take_accepted, builds))

    def peer_settings(self) -> list[ReplicaSettings]:
        """Return what the connected members have announced."""
        state, connected = self._node.replica.state, self._node.tracker.connected
        rows = (row for row in state.table.members if row.slot in connected)
        known = filter(None, (state.announced.get(row.incarnation) for row in rows))
        return [one.settings for one in known if one.settings is not None]

    def primary(self) -> KnownPrimary | None:
        """Return what this replica knows of its primary, or None until it has heard from one."""
        state = self._node.replica.state
        view, slot, members = state.view, state.primary, state.table.members
        if not state.is_normal or slot >= len(members):
            return None
        if slot == state.slot:
            rank, settings = state.deploy_rank, state.settings
            head_op, is_idle = int(state.head_op), not state.is_leading
        else:
            announced = state.announced.get(members[slot].incarnation)
            rank = state.deploy_ranks.get(slot, -1)
            settings = None if announced is None else announced.settings
            head_op, is_idle = state.told_head_op, state.is_primary_idle
        if rank < 0 or view != state.view:  # The node's thread goes on while this one reads.
            return None
        return KnownPrimary(view, slot == state.slot, rank, settings, head_op, is_idle)

    def note_closing(self) -> None:
        """Report that the engine is closing, so that no peer hands over to it."""
        self._wake_node(self._take_closing)

    # ------------------------------------------------------------ the node's thread

    def _take_verdict(self, verdict: DeployVerdict) -> None:
        self._node.tracker.deploy_check = verdict
        self._node.replica.state.deploy_rank = int(verdict.rank)
        self._count_missing_code()

    def _take_accepted(self, builds: dict[str, int]) -> None:
        state = self._node.replica.state
        if state.settings is not None:
            state.settings = replace(state.settings, acceptances=builds)

    def _count_missing_code(self) -> None:
        state, missing = self._node.replica.state, self._node.tracker.missing_code
        state.missing_code_count = len(missing) + _RANK_AS_MISSING_CODE * state.deploy_rank

    def _take_closing(self) -> None:
        self._node.handover_policy.is_closing = True
        self.tick()

    def _take_key_problem(self, problem: str) -> None:
        if problem:
            LOGGER.diagnose(
                "key-mismatch", "this replica %s; give every replica the same key file", problem
            )
        self._node.tracker.key_problem = problem
        self.tick()

    def on_elected(self) -> None:
        """Probe the loop ahead of the news, so that no work of the reign can delay the answer."""
        self._election_probe.poll()

    def tick(self) -> None:
        """Probe the loop if that is due, and publish the result. Call on every tick."""
        now_ns, node = self._clock.monotonic_ns(), self._node
        if now_ns >= self._due_ns:
            self._due_ns = now_ns + PROBE_EVERY_NS
            self._probe.poll()
            self._measure_reach()
            self._judge_starvation(now_ns)
        silent_ms = self._probe.silent_ms
        node.tracker.is_blocked = silent_ms > LOOP_SILENT_MS_MAX
        if silent_ms or self.hang_timer.hung_ns or self._slowness or node.handover_policy.hang:
            self._judge_hang(round(silent_ms * 1e6), now_ns)
        node.handover_policy.has_missed_election = (
            self._election_probe.silent_ms > LOOP_SILENT_MS_MAX
        )
        state, tracker = node.replica.state, node.tracker
        if (state.announced, state.table) != self._judged:
            self._judged = dict(state.announced), state.table
            self._judge_listener()
        is_misconfigured = bool(tracker.key_problem) or tracker.lacks_listener
        state.is_unfit = tracker.is_blocked or is_misconfigured or node.handover_policy.is_closing
        state.is_unfit |= bool(self._slowness)
        self._count_missing_code()
        if tracker.deploy_check is not None:
            node.deferral.tick()
        if self.on_announced is not None and state.announced != self._announced:
            self._announced = dict(state.announced)
            self._wake_engine(self.on_announced)

    def _measure_reach(self) -> None:
        state = self._node.replica.state
        peers = self._node.tracker.connected.intersection(state.others)
        state.reach = len(peers) + WORKERS_REACH * self.has_workers()

    def _judge_starvation(self, now_ns: int) -> None:
        if (timer := self._starvation) is not None:
            timer.poll()
            is_overdue = 2 * timer.starved_ns > hangs.limit_ns(self._node.replica.state, now_ns)
            self._slowness = "this server gets too little CPU time" if is_overdue else ""

    def _judge_hang(self, silent_ns: int, now_ns: int) -> None:
        node, state, timer = self._node, self._node.replica.state, self.hang_timer
        timer.tick(silent_ns, now_ns)
        node.tracker.is_blocked |= timer.hung_ns >= hangs.base_limit_ns(state)
        is_overdue = timer.hung_ns >= hangs.limit_ns(state, now_ns)
        text = f"the application has hung for {timer.hung_ns / 1e9:.1f} s in {timer.cause}"
        node.handover_policy.hang = text if is_overdue else self._slowness

    def _judge_listener(self) -> None:
        if self._node.replica.state.settings is not None:
            group = self.keys()
            self._node.tracker.lacks_listener = lacks_listener(group.own, group.peers, group.quorum)
