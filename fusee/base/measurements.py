"""The counters and histograms in which an engine measures its work.

An engine has one `Measurements` if it has a health endpoint, and none otherwise. Each measured
value has one writing thread. A scrape reads the fields from another thread without a lock, so two
of its values may be a moment apart. `fusee.admin.metrics.work` gives them their names.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

lazy from fusee.base.store_usage import StoreUsage
lazy from fusee.base.worker_report import WorkerReport

FAST_S = tuple(8e-6 * 2**power for power in range(21))
"""Bucket bounds from 8 µs to 8.4 s."""
SLOW_S = tuple(0.001 * 4**power for power in range(12))
"""From 1 ms to 70 minutes."""
COUNTS = tuple(float(2**power) for power in range(13))
SIZES_BYTES = tuple(float(128 * 4**power) for power in range(10))

WRITE_SAMPLES_MAX = 32
WORKFLOW_LABELS_MAX = 200
LIMIT_LABELS_MAX = 200
SCHEDULE_LABELS_MAX = 200
OTHER_WORKFLOW = "_other"
"""The label of workflows that are not registered, and of those beyond the first 200 (MX-3)."""
ARCHIVE_OPERATIONS = ("get", "put", "list", "delete", "other")
ATTEMPT_RANGES = {"2-4": "< 5", "5-19": "BETWEEN 5 AND 19", "20+": ">= 20"}
"""The labels of retrying runs, each with its test of a run's attempt."""
RUN_OUTCOMES = ("completed", "failed", "cancelled", "terminated", "timed_out", "continued")


class Histogram:
    """Counts values by bucket. The last bucket has no upper bound."""

    __slots__ = ("bounds", "counts", "total")

    def __init__(self, bounds: Sequence[float]) -> None:
        self.bounds = bounds
        self.counts = [0] * (len(bounds) + 1)
        self.total = 0.0

    def observe(self, value: float) -> None:
        """Count a value in the first bucket whose bound is not below it."""
        self.counts[bisect_left(self.bounds, value)] += 1
        self.total += value


class WorkflowMeasurements:
    """What the runs of one workflow have done. The counters include committed work only (MX-4)."""

    __slots__ = (
        "runs_finished",
        "runs_started",
        "signals_unread",
        "step_duration",
        "step_retries",
        "steps_completed",
        "steps_failed",
    )

    def __init__(self) -> None:
        self.runs_started = 0
        self.runs_finished: dict[str, int] = dict.fromkeys(RUN_OUTCOMES, 0)
        self.steps_completed = 0
        self.steps_failed = 0
        self.step_retries = 0
        self.signals_unread = 0
        self.step_duration = Histogram(SLOW_S)


@dataclass(slots=True)
class PeerTraffic:
    """The protocol messages of a replica, by the peer's slot. Written by the node's thread."""

    sent: Counter[tuple[int, type]] = field(default_factory=Counter[tuple[int, type]])
    received: Counter[tuple[int, type]] = field(default_factory=Counter[tuple[int, type]])
    sent_bytes: Counter[int] = field(default_factory=Counter[int])
    dropped: Counter[int] = field(default_factory=Counter[int])


@dataclass(frozen=True, slots=True)
class DiskUsage:
    """The file system of a data directory, and the share of the log."""

    size_bytes: int
    free_bytes: int
    log_bytes: int


@dataclass(slots=True)
class ArchiveMeasurements:
    """The state of an engine's backup. Times are Unix seconds, and None means not known."""

    lag_s: float | None = None
    archived_op: int | None = None
    last_success_s: float | None = None
    base_s: float | None = None
    created_s: float | None = None
    verified_s: float | None = None
    gaps: int | None = None
    uploaded_bytes: int = 0
    failures: dict[str, int] = field(default_factory=lambda: dict.fromkeys(ARCHIVE_OPERATIONS, 0))
    failing_s: float = 0.0
    """For how long its attempts have failed, or an upload that is due has not completed."""
    loss_age_s: float | None = None
    """How long ago the engine last found that the store had lost history."""


@dataclass(frozen=True, slots=True)
class LimitUsage:
    """One limit, summed over its keys. None means that a value does not apply to its kind."""

    size: int | None
    rate_per_s: float | None
    in_use: int | None
    waiting: int
    granted: int
    waited_s: float


@dataclass(frozen=True, slots=True)
class QueueUsage:
    """One queue, summed over its keys. None means that it has no such bound."""

    concurrency: int | None
    rate_per_s: float | None
    is_paused: bool
    running: int
    waiting: int
    admitted: int
    waited_s: float


@dataclass(frozen=True, slots=True)
class PoolUsage:
    """The attempts of one pool's remote steps."""

    waiting: int
    running: int
    started: int
    """How many step workers have taken from this primary."""
    processes: int = 0
    slots: int = 0
    """A process that serves several pools shares its slots among them."""
    stuck: int = 0
    """How many of the waiting attempts no process can run, for lack of code or for their input."""
    stuck_s: float = 0.0
    """For how long there have been such attempts."""
    stuck_steps: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class OutboxUsage:
    """The rows of one outbox table, as a relay has last counted them."""

    waiting: int
    refused: int
    oldest_age_s: float
    """The age of the oldest waiting row, or 0."""


class Measurements:
    """Everything that one engine has measured since it was opened. None means not known."""

    store: StoreUsage | None = None

    def __init__(self, workflow_names: Iterable[str]) -> None:
        names = [*sorted(set(workflow_names))[:WORKFLOW_LABELS_MAX], OTHER_WORKFLOW]
        self.workflows = {name: WorkflowMeasurements() for name in names}
        self.open_runs: int | None = None
        self.diagnostics: dict[str, int] = {}
        """How often each code has occurred. It is replaced as a whole, never changed."""
        self.stall_suspects = 0
        """How many runs a primary suspects of stalling its predecessors."""
        self.deadlocks: tuple[str, ...] = ()
        """The cycles of runs that wait for each other's slots."""
        self.has_left_calls = False
        """Whether a server has left stored calls that this engine does not execute."""
        self.held_runs: dict[tuple[str, str], int] | None = None
        """By workflow label and reason. It is replaced as a whole, never changed."""
        self.retrying_runs: dict[tuple[str, str], int] | None = None
        """By workflow label and range of attempts. It is replaced as a whole, never changed."""
        self.pending_timers: int | None = None
        self.active_steps = 0
        self.limits: dict[str, LimitUsage] = {}
        """By name. It is replaced as a whole, never changed."""
        self.pools: dict[str, PoolUsage] = {}
        """The same for the pools."""
        self.queues: dict[str, QueueUsage] = {}
        """The same for the queues."""
        self.outboxes: dict[str, OutboxUsage] = {}
        """The same for the outboxes that relays of this engine deliver."""
        self.schedules: dict[str, Counter[str]] = {OTHER_WORKFLOW: Counter()}
        """The events of each schedule. A new name replaces the dict, and never changes it."""
        self.failing_schedules: tuple[str, ...] = ()
        self.workers: WorkerReport | None = None
        self.is_encrypted: bool | None = None
        self.key_ids: tuple[str, ...] = ()
        """The IDs of the encryption keys. The first is the active key."""
        self.replayed_events = 0
        self.timer_lateness = Histogram(SLOW_S)
        self.loop_lag = Histogram(FAST_S)
        self.loop_block = Histogram(FAST_S)
        self.commit_duration = Histogram(FAST_S)
        self.step_gate_wait = Histogram(FAST_S)
        self.output_gate_wait = {"ack": Histogram(FAST_S), "result": Histogram(FAST_S)}
        self.batch_groups = Histogram(COUNTS)
        self.batch_bytes = Histogram(SIZES_BYTES)
        self.write_duration = Histogram(FAST_S)
        self.write_samples_left = WRITE_SAMPLES_MAX
        """The log's thread counts it down, and the engine's resets it. A race costs one sample."""
        self.written_bytes = 0
        self.calibrated_write_s: float | None = None
        self.applied_op: int | None = None
        self.disk: DiskUsage | None = None
        self.view_change_duration = Histogram(FAST_S)
        self.peers = PeerTraffic()

    def sample_write(self, duration_ns: int) -> None:
        """Use up one of `write_samples_left` (MX-5)."""
        self.write_samples_left -= 1
        self.write_duration.observe(duration_ns / 1e9)

    def of_schedule(self, name: str) -> Counter[str]:
        """Return the counters that include the events of a schedule."""
        if name not in self.schedules and len(self.schedules) <= SCHEDULE_LABELS_MAX:
            self.schedules = {**self.schedules, name: Counter()}
        return self.schedules.get(name, self.schedules[OTHER_WORKFLOW])

    def label_of(self, workflow: str) -> str:
        """Return the label under which a workflow is counted."""
        return workflow if workflow in self.workflows else OTHER_WORKFLOW

    def of_workflow(self, workflow: str) -> WorkflowMeasurements:
        """Return the counters that include the runs of a workflow."""
        return self.workflows.get(workflow) or self.workflows[OTHER_WORKFLOW]
