"""The node's thread: a separate event loop for one replica's network, protocol and log.

    thread = NodeThread(me, open_log, environment, wake_loop(application_loop))
    port = await thread.open("10.0.0.1", 7001)
    thread.call({1: ("10.0.0.2", 7001), ...})
    log = ReplicatedCommitLog(thread, thread.snapshot, clock)
    thread.attach(log.on_snapshot)
    ...
    thread.close()

The engine's thread sends an `AppendRequest`, and this thread publishes the newest `NodeSnapshot`.
Each publishes first and then wakes the other (`fusee.io.host.wakeup`), and neither waits. See rules
GN-3 to GN-6 in docs/internals/node.md.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import Protocol

from fusee.io.host.background import SerialExecutor
from fusee.io.host.gil import SWITCH_INTERVAL
from fusee.io.host.wakeup import Wake, Wakeup, direct_wakeup, wake_loop
from fusee.io.net.peers import Peers
from fusee.io.net.rpc import RpcTransport
from fusee.loop.host_support import new_loop
from fusee.node.addresses import ReplicaAddresses
from fusee.node.admin.handler import AdminHandler
from fusee.node.admin.handover import HandoverBridge
from fusee.node.alarm import Alarm
from fusee.node.change_reporter import ChangeReporter
from fusee.node.checkpoint_worker import CheckpointStore, CheckpointWorker
from fusee.node.engine_monitor import EngineMonitor
from fusee.node.group_clock import ClockSkewMonitor
from fusee.node.group_node import GroupNode
from fusee.node.lag import LagProbe
from fusee.node.stalled_connections import CallStallDetector, StallDetector
from fusee.vr.status import Cause, NodeStatus, ViewChange
lazy from fusee.base.ids import OpNumber, Reign
lazy from fusee.base.measurements import Measurements
lazy from fusee.base.replica_settings import ReplicaSettings
lazy from fusee.io.host.environment import Environment
lazy from fusee.io.net.tls import Tls
lazy from fusee.log.superblock import Checkpoint
lazy from fusee.node.admin.request_bridge import RequestBridge
lazy from fusee.node.batch_cache import CommittedBatchCache
lazy from fusee.node.channel import AppendRequest, NodeSnapshot
lazy from fusee.node.history_file import HistoryFile
lazy from fusee.node.storage import GroupStorage
lazy from fusee.node.transport import Transport
lazy from fusee.vr.clocks import TimeBounds
lazy from fusee.vr.state import ReplicaState
lazy from fusee.wire.hello import LocalIdentity

CLOSE_S = 10.0
"""How long `close` waits. After that, the disk is assumed to hang and the thread is abandoned."""


class OpenedLog(Protocol):
    """A replica's recovered log. Use it on the node's thread."""

    @property
    def state(self) -> ReplicaState:
        """The replica's initial state."""
        ...

    @property
    def storage(self) -> GroupStorage:
        """The storage that carries out the replica's duties."""
        ...

    @property
    def reports(self) -> tuple[str, ...]:
        """Warnings from recovery for the operator."""
        ...

    def lead(self, *, leads: bool) -> None:
        """Record whether this replica is the primary (GN-7).

        A backup has nothing to do during its flush, so it writes inline on a fast disk. A primary
        must read acks meanwhile, so it writes in a separate thread.
        """
        ...

    def measure(self, measurements: Measurements) -> None:
        """Measure the writes from now on."""
        ...

    def tick(self) -> None:
        """Run periodic maintenance. Call on every tick. Raises the error that stopped the log."""
        ...

    def close(self) -> bool:
        """Close the log in bounded time. Return False if a hung write keeps the device open."""
        ...


class NodeThread:
    """Runs a `GroupNode`, and implements `NodeHandle` for an engine on another thread."""

    _node_class = GroupNode
    """The simulator puts a subclass here, which checks the node after every input."""
    node: GroupNode
    requests: RequestBridge
    """Carries operators' requests about runs to the engine. Set once the node is open."""
    handovers: HandoverBridge
    """Carries handover requests to the engine. Set once the node is open."""
    engine_monitor: EngineMonitor
    """Knows whether the engine could lead. Set once the node is open."""

    def __init__(
        self,
        me: LocalIdentity,
        open_log: Callable[[Wake], OpenedLog],
        environment: Environment,
        wake_engine: Wake,
        tls: Tls | None = None,
        *,
        is_plain: bool = False,
        checkpoints: CheckpointStore | None = None,
        history_file: HistoryFile | None = None,
        settings: ReplicaSettings | None = None,
        short_switches: bool = True,
        loop: asyncio.AbstractEventLoop | None = None,
    ) -> None:
        """`open_log` is called on the node's thread, with the function that wakes that thread.

        `is_plain` admits every user where there is no TLS.
        `checkpoints` holds this replica's checkpoints, and is None if the log is never trimmed.
        `history_file` keeps the view history across restarts; None keeps it in memory only.
        `settings` are announced to the other members.
        `short_switches` shortens the thread switch interval of the whole process. `loop` is the
        node's event loop; by default a new one is created.
        """
        self._me = me
        self._open_log = open_log
        self._environment = environment
        self.timing = environment.timing
        """The configured timeouts, or None for the defaults."""
        self.settings = settings
        self._tls = tls
        self._is_plain = is_plain
        self._checkpoints = checkpoints
        self._history_file = history_file
        self._is_history_unsaved = False
        self._wake_engine = wake_engine
        self._up = Wakeup(wake_engine, self._deliver_snapshot)
        self._on_snapshot: Callable[[NodeSnapshot], None] = _ignore_snapshot
        self._loop = loop or new_loop()
        self._wake = wake_loop(self._loop)
        self._down = Wakeup(self._wake, self._take)
        self.calls = RpcTransport(me.group_id, wake_engine, self._wake)
        """Carries forwarded calls between the engines of the group."""
        self.lag_probe = LagProbe(self._loop, self._wake, wake_engine, environment.clock)
        self.addresses = ReplicaAddresses()
        """Where the replica listens and connects. Replace it before `open`, if at all."""
        self.directory = ""
        """The path that its status reports. Set it before `open`."""
        self._appends: deque[AppendRequest] = deque()
        self._confirm_token = 0
        self._wanted_op: OpNumber | None = None
        self._is_over = asyncio.Event()
        self._log: OpenedLog
        self._checkpoint_jobs: SerialExecutor
        self._peers: Peers
        self._stalls: StallDetector
        self._call_stalls: CallStallDetector
        self._clocks: ClockSkewMonitor
        self._reporter: ChangeReporter
        self._history_writer = SerialExecutor(
            environment.start_long_job, self._wake, "fusee-history"
        )
        self._log_reader = SerialExecutor(environment.start_long_job, self._wake, "fusee-catch-up")
        self._leads = False
        self._measurements: Measurements | None = None
        self._opened: Future[int] = Future()
        self._thread: threading.Thread | None = None
        self._short_switches = short_switches
        self._alarm = Alarm(self._loop, environment.clock, self._on_alarm)
        self._hangs = False
        """Whether a write was still hanging when the log was closed."""

    # ------------------------------------------------------------ the engine's thread

    async def open(self, host: str, port: int) -> int:
        """Recover the log, start listening and return the port. This does not wait for a quorum.

        Raises the errors of opening the log, and OSError if the address cannot be bound.
        """
        assert self._thread is None, "a node is opened once"
        thread = threading.Thread(
            target=self._run, args=(host, port), name="fusee-node", daemon=True
        )
        self._up = direct_wakeup(self._wake_engine, self._deliver_snapshot)
        thread.start()  # If this raises, `close` has no thread to stop.
        self._thread = thread
        if self._short_switches:
            SWITCH_INTERVAL.hold()
        return await asyncio.wrap_future(self._opened)

    def call(self, addresses: Mapping[int, tuple[str, int]]) -> None:
        """Maintain connections to these members, given by slot."""
        self._wake(lambda: self._peers.call(addresses))

    def attach(self, on_snapshot: Callable[[NodeSnapshot], None]) -> None:
        """Set the callback that receives snapshots on the engine's thread."""
        self._on_snapshot = on_snapshot
        self._up.ring()

    def measure(self, measurements: Measurements) -> None:
        """Measure writes, messages and view changes from now on. The node must be open."""

        def begin() -> None:
            self._measurements = measurements
            self._log.measure(measurements)
            self._peers.measure(measurements.peers)

        self._wake(begin)

    def close(self, timeout_s: float = CLOSE_S) -> bool:
        """Stop the thread and release its resources. Return False if the disk hangs."""
        thread = self._thread
        if thread is None:
            self._up.close()
            self._loop.close()
            return True
        # The engine need not hear of a stop that it asked for.
        self._on_snapshot = _ignore_snapshot
        if self._short_switches:
            self._short_switches = False
            SWITCH_INTERVAL.release()
        self._wake(self._is_over.set)
        thread.join(timeout_s)
        if thread.is_alive():
            return False  # It may still ring, so the wakeup stays open.
        self._up.close()
        return not self._hangs

    @property
    def snapshot(self) -> NodeSnapshot:
        """The node's newest snapshot."""
        return self.node.snapshot

    @property
    def reports(self) -> tuple[str, ...]:
        """Warnings from recovery for the operator. Available once the node is open."""
        return self._log.reports

    def status(self) -> NodeStatus:
        """Return the status for operators. This works even while the node's thread hangs."""
        return self.node.tracker.status()

    def has_others(self) -> bool:
        """Return whether the group currently has more than one voter."""
        return self.node.replica.state.member_count > 1

    def history(self) -> tuple[ViewChange, ...]:
        """Return the latest views that began on this replica, the oldest first."""
        return self.node.tracker.history

    # ------------------------------------------------------------ NodeHandle

    @property
    def may_act(self) -> tuple[Reign, int]:
        """A reign, and the time until which its primary may start steps."""
        return self.node.may_act

    @property
    def time_bounds(self) -> TimeBounds:
        """The bounds within which the local clock is trusted."""
        return self.node.replica.state.time_bounds

    @property
    def decided(self) -> CommittedBatchCache:
        """The committed batches that are in memory."""
        return self.node.decided

    def order(self, request: AppendRequest) -> None:
        """Queue records. The engine bounds the queue by `STOP_STEPS_BYTES` of uncommitted data."""
        self._appends.append(request)
        self._down.ring()

    def confirm(self, token: int) -> None:
        """Ask a quorum whether this node is still the primary."""
        self._confirm_token = token
        self._down.ring()

    def load(self, from_op: OpNumber) -> None:
        """Read committed batches from disk into the cache."""
        self._wanted_op = from_op
        self._down.ring()

    def hand_over(self, slot: int | None) -> None:
        """Hand over to a member, if this node is the primary. `history` shows the outcome."""
        self._wake(lambda: self.node.hand_over(slot))

    def mark(self, now_us: int, expired: bytes = b"") -> None:
        """Append a checkpoint mark with this time, once this node is the primary."""
        self._wake(lambda: self.node.mark(now_us, expired))

    def report_checkpoint(self, store_op: int, checkpoint: Checkpoint) -> None:
        """Any thread: report that the run store reached a mark. See `CheckpointWorker`."""
        store = self.node.store
        assert store is not None, "there is a run store"
        self._wake(lambda: store.report_checkpoint(store_op, checkpoint))

    def report_store_damaged(self, store_op: int) -> None:
        """Report that the run store is damaged or missing, to fetch another replica's (C-17)."""
        store = self.node.store
        assert store is not None, "there is a run store"
        self._wake(lambda: store.report_store_damaged(store_op))

    def note_stuck(self, is_stuck: bool) -> None:
        """Report whether the run store is stuck and blocks new work (GN-10)."""
        self._wake(lambda: self.node.handover_policy.note_stuck(is_stuck))

    def stop(self, error: BaseException | None) -> None:
        """Stop the node permanently."""
        self._wake(lambda: self.node.stop(error))

    def _deliver_snapshot(self) -> None:
        self._on_snapshot(self.node.snapshot)

    # ------------------------------------------------------------ the node's thread

    def _run(self, host: str, port: int) -> None:
        # A caller that cancels `open` must call `close`.
        self._opened.set_running_or_notify_cancel()
        try:
            self._loop.run_until_complete(self._run_node(host, port))
        except BaseException as error:
            self._on_thread_error(error)
        finally:
            self._loop.close()

    def _on_thread_error(self, error: BaseException) -> None:
        if self._opened.done():
            self.node.stop(error)
        else:
            self._opened.set_exception(error)

    async def _run_node(self, host: str, port: int) -> None:
        opened = self._log = self._open_log(self._wake)
        opened.state.settings = self.settings
        try:
            self.node = self._node_class(
                opened.state,
                opened.storage,
                self._environment.clock,
                self._publish,
                self._alarm.set,
            )
            self.node.peer_reads.run_on(self._log_reader.add, self._wake)
            self._clocks = ClockSkewMonitor(opened.state)
            self._reporter = ChangeReporter(opened.state, self._me.own)
            self.engine_monitor = EngineMonitor(
                self.node, self._wake_engine, self._wake, self._environment.clock
            )
            if self._history_file is not None:
                self.node.tracker.saved_views = self._history_file.load()
            if self._checkpoints is not None:
                self._serve(self._checkpoints)
            self.handovers = HandoverBridge(self.node, self._wake_engine, self._wake)
            handler = AdminHandler(self._me, self.node, self.handovers, self._tls)
            self.requests, handler.addresses = handler.requests, self.addresses
            handler.directory = self.directory
            self._peers = Peers(
                self._me,
                self.node,
                self._environment.random,
                self._tls,
                handler=handler,
                rpc=self.calls,
                is_plain=self._is_plain,
            )
            self.node.tracker.refused = self._peers.refused
            self.node.tracker.certificate_ends_s = self._peers.certificate_ends_s
            self._stalls = StallDetector(opened.state, self.node.tracker.heard_ns, self._peers)
            self._call_stalls = CallStallDetector(opened.state, self.calls, self._peers.refused)
            try:
                bound = await self.addresses.listen(self._peers, host, port)
                self.node.tracker.unbound_address = self._peers.unbound_address
                self._opened.set_result(bound)
                self._start(self._peers)
                await self._is_over.wait()
            finally:
                # Disconnect first, so that the peers can start a view change at once (N-11).
                await self._peers.close()
                await self.handovers.close()
                self._report_views()
                self._log_reader.close()
                self._history_writer.close()
                self._save_history()
                if self._checkpoints is not None:
                    self._checkpoints.close()
                    self._checkpoint_jobs.close()
            self.node.stop(None)  # Ignore whatever the log reports while it closes.
        finally:
            self._hangs = not opened.close()

    def _start(self, transport: Transport) -> None:
        """Join the group. The node sets its alarm from now on."""
        self.node.start(transport)

    def _serve(self, checkpoints: CheckpointStore) -> None:
        """Enable checkpoint transfers to and from this replica."""
        node, wake = self.node, self._wake
        self._checkpoint_jobs = SerialExecutor(
            self._environment.start_long_job, wake, "fusee-checkpoints"
        )
        node.store = CheckpointWorker(
            checkpoints, self._checkpoint_jobs.add, wake, node.on_store, node.on_failure
        )

    def _publish(self, snapshot: NodeSnapshot) -> None:
        if snapshot.stopped is not None:
            self._is_over.set()
        elif self._leads != (snapshot.leading is not None):
            self._leads = not self._leads
            self._log.lead(leads=self._leads)
            if self._leads:
                self.engine_monitor.on_elected()
        self._up.ring()

    def _take(self) -> None:
        while self._appends:
            self.node.order(self._appends.popleft())
        token, self._confirm_token = self._confirm_token, 0
        if token:
            self.node.confirm(token)
        wanted_op, self._wanted_op = self._wanted_op, None
        if wanted_op is not None:
            self.node.load(wanted_op)

    def _on_alarm(self, late_ns: int) -> None:
        if self._is_over.is_set():
            return  # The log may be closed already.
        try:
            if self.node.on_alarm(late_ns):
                self._do_chores()
        except Exception as error:  # Stop the node (GN-5). The loop would only log the error.
            self.node.stop(error)

    def _do_chores(self) -> None:
        """Do the periodic work that can wait for a tick."""
        clock = self._environment.clock
        now_ns = clock.monotonic_ns()
        self._clocks.tick(now_ns)
        self._report_views()
        self._reporter.check_quorum(now_ns)
        self._stalls.tick(now_ns)
        self._call_stalls.tick(now_ns)
        if self._tls is not None:
            self._tls.tick(clock.wall_us() / 1e6)
            self._peers.tick()
        self.engine_monitor.tick()
        self.handovers.tick()
        self._log.tick()

    def _report_views(self) -> None:
        """Log and save the views that have begun. A tick does this, so no failover waits for it."""
        tracker = self.node.tracker
        if not tracker.unreported_views:
            return
        while tracker.unreported_views:
            change = tracker.unreported_views.popleft()
            self._reporter.report_view(change)
            if self._measurements is not None and change.cause is not Cause.STARTED:
                self._measurements.view_change_duration.observe(change.took_ms / 1000)
        if self._history_file is not None and not self._is_history_unsaved:
            self._is_history_unsaved = True
            self._history_writer.add(self._save_history)

    def _save_history(self) -> None:
        """Any thread: write the newest history, unless that has been done."""
        if self._history_file is not None and self._is_history_unsaved:
            self._is_history_unsaved = False
            self._history_file.save(self.node.tracker.history)


def _ignore_snapshot(snapshot: NodeSnapshot) -> None:
    """Ignore a snapshot while no engine is attached. An engine gets the newest when it attaches."""
