"""Open a replica's log on the node's thread, and own its submitter and its maintenance.

The writes themselves are in `fusee.io.wal.replica`. A backup has nothing to do during its flush,
so it writes inline on a fast disk. A primary must read acks meanwhile, so it writes in a separate
thread (GN-7).
"""

import asyncio
from collections.abc import Callable

from fusee.base.errors import EngineStopped
from fusee.base.logging import logger
from fusee.io.disk.submitter import DeviceSubmitter, MakeSubmitter
from fusee.io.wal.maintenance import LogMaintenance
from fusee.io.wal.replica_open import open_replica_log
from fusee.io.wal.trial_open import TrialOpen
from fusee.vr.repair import is_missing
from fusee.vr.state import Limits, ProtocolTiming
lazy from fusee.base.clock import Clock
lazy from fusee.base.measurements import Measurements
lazy from fusee.io.host.environment import Environment
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.log.archive_hold import ArchiveHold
lazy from fusee.log.device import Device
lazy from fusee.log.full_trim import FullTrim
lazy from fusee.log.segment import SegmentSizes

LOGGER = logger("fusee.node")


def _idle_owner_submitter(device: Device, wake: Wake, clock: Clock) -> DeviceSubmitter:
    """Return a submitter for an owner that sleeps in its loop while a write is in flight."""
    return DeviceSubmitter(device, wake, clock, is_owner_busy=False)


class ReplicaLogOwner:
    """Implements `fusee.node.node_thread.OpenedLog`. Create it in the node's running loop."""

    def __init__(
        self,
        device: Device,
        environment: Environment,
        wake: Wake,
        on_space: Callable[[bool], None],
        *,
        sizes: SegmentSizes | None = None,
        make_submitter: MakeSubmitter = _idle_owner_submitter,
        reads_ahead: bool = True,
        limits: Limits | None = None,
        archive_hold: ArchiveHold | None = None,
        full_trim: FullTrim | None = None,
    ) -> None:
        """Recover the log. `on_space` is called on this thread, with whether space is low.

        Raises `DirectoryRefused`, `AcknowledgedDataLost` and OSError.
        """
        self._device = device
        self._submitter = make_submitter(device, wake, environment.clock)
        limits = limits or Limits()
        opened = open_replica_log(
            device,
            submitter=self._submitter,
            sizes=sizes,
            kept_batches=limits.kept_batches,
            reads_ahead=reads_ahead,
            life=environment.entropy(8),
        )
        if archive_hold is not None:
            log = opened.log
            log.archive_hold, archive_hold.begin_op = archive_hold, lambda: log.superblock.base.op
        if full_trim is not None:
            opened.log.full_trim = full_trim
        self.reports = opened.reports
        self.storage = opened.log
        self.state = opened.replica_state(environment.timing or ProtocolTiming(), limits)
        self._clock = environment.clock
        self._trial = TrialOpen(opened.log, device, self._clock.monotonic_ns())
        self.state.is_log_unconfirmed = self._was_damaged = is_missing(self.state)
        self._on_space = on_space
        self._maintenance = LogMaintenance(
            opened.log,
            asyncio.get_running_loop(),
            environment,
            wake,
            _raise_on_next_tick,
            self._report_space,
        )

    def _report_space(self, is_low: bool) -> None:
        if is_low != self.state.is_full:
            self.state.is_full = is_low
            self.state.is_steady = False  # A replica with a full disk trims more of its log.
        self._on_space(is_low)

    def tick(self) -> None:
        """Create the next segment and check the log, if due. Raises the error that stopped it."""
        # An internal write, such as a superblock update, has no callback to report its failure.
        failure = self.storage.failed
        if failure is not None:
            raise failure
        self.state.is_disk_hung = self._submitter.is_hung()
        self._maintenance.tick()
        if self.storage.failed is None:
            self._check_log()

    def _check_log(self) -> None:
        """Continue the trial open, and report its result (H-13)."""
        state, trial = self.state, self._trial
        copies = trial.copies_repaired
        trial.tick(self._clock.monotonic_ns())
        state.repaired += trial.copies_repaired - copies
        if trial.fault and not state.log_fault:
            outcome = "rebuild or refuse" if state.others else "refuse"
            LOGGER.error("the next start would %s the log: %s", outcome, trial.fault)
        state.log_fault = trial.fault
        state.is_log_unconfirmed = trial.is_unconfirmed or is_missing(state)
        is_damaged = state.is_log_unconfirmed or bool(trial.fault)
        if self._was_damaged and not is_damaged:
            LOGGER.diagnose("damaged-log", "the damage was repaired, and the log is whole again")
        self._was_damaged = is_damaged

    def lead(self, *, leads: bool) -> None:
        """Record whether this replica is the primary."""
        self._submitter.mode.forced = "thread" if leads else None

    def measure(self, measurements: Measurements) -> None:
        """Measure the writes from now on."""
        self._submitter.measurements = measurements

    def close(self) -> bool:
        """Close the log. Return False if a hung write keeps the device open."""
        self._maintenance.close()
        # Fail the log first, so that no queued write starts when the current one completes.
        self.storage.fail(EngineStopped("the log is closed"))
        is_released = self._submitter.close()
        if is_released:
            self._device.close()
        return is_released


def _raise_on_next_tick(_: BaseException) -> None:
    """Do nothing. The log keeps its error, and the next tick raises it."""
