"""The log of one member on its node's thread: what to do on the disk, and what to keep ready.

A backup has nothing to do during its flush, so it writes inline where the disk is fast; a
primary hears the others meanwhile, so its writes go to a thread (GN-7).
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from fusee.base.errors import EngineStopped
from fusee.io.disk.submitter import MakeSubmitter, Submitter
from fusee.io.wal.maintenance import LogMaintenance
from fusee.io.wal.replica_open import open_replica_log
from fusee.vr.state import Limits, ProtocolTiming

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.base.clock import Clock
    from fusee.base.measurements import Measurements
    from fusee.io.host.environment import Environment
    from fusee.io.host.wakeup import Wake
    from fusee.log.device import Device
    from fusee.log.segment import SegmentSizes


def _submitter_beside(device: Device, wake: Wake, clock: Clock) -> Submitter:
    """Return the way to the disk of an owner that only waits while it is written."""
    return Submitter(device, wake, clock, is_owner_busy=False)


class ReplicaLogDriver:
    """Implements `node.node_thread.OpenedLog`. Made on the node's thread, with its loop running."""

    def __init__(
        self,
        device: Device,
        surroundings: Environment,
        wake: Wake,
        on_space: Callable[[bool], None],
        *,
        sizes: SegmentSizes | None = None,
        make_submitter: MakeSubmitter = _submitter_beside,
        reads_ahead: bool = True,
        limits: Limits | None = None,
    ) -> None:
        """Read the log. `on_space` is told, here, whether space is low.

        Raises `DirectoryRefused`, `AcknowledgedDataLost` and OSError.
        """
        self._device = device
        self._submitter = make_submitter(device, wake, surroundings.clock)
        limits = limits or Limits()
        opened = open_replica_log(
            device,
            submitter=self._submitter,
            sizes=sizes,
            kept_batches=limits.kept_batches,
            reads_ahead=reads_ahead,
            life=surroundings.entropy(8),
        )
        self.reports = opened.reports
        self.storage = opened.log
        self.state = opened.replica_state(surroundings.timing or ProtocolTiming(), limits)
        self._on_space = on_space
        self._upkeep = LogMaintenance(
            opened.log,
            asyncio.get_running_loop(),
            surroundings,
            wake,
            _told_by_look,
            self._tell_space,
        )

    def _tell_space(self, is_low: bool) -> None:
        if is_low != self.state.is_full:
            self.state.is_full = is_low
            self.state.is_steady = False  # A full disk lets go of more of its log.
        self._on_space(is_low)

    def look(self) -> None:
        """Make the next segment when it is due. Raises what has stopped the log."""
        # A write of its own, such as a note in the superblock, has nobody else to tell.
        failure = self.storage.failed
        if failure is not None:
            raise failure
        self._upkeep.look()

    def lead(self, *, leads: bool) -> None:
        """This member leads now, or no more."""
        self._submitter.mode.forced = "thread" if leads else None

    def measure(self, measurements: Measurements) -> None:
        """Measure the writes from now on."""
        self._submitter.measurements = measurements

    def close(self) -> bool:
        """Release the disk; False if a write hangs in the system and the device stays open."""
        self._upkeep.close()
        # What waits behind the write under way must not begin when that one is reported.
        self.storage.fail(EngineStopped("the log is closed"))
        is_released = self._submitter.close()
        if is_released:
            self._device.close()
        return is_released


def _told_by_look(_: BaseException) -> None:
    """The log keeps what has stopped it, and the next look raises that."""
