"""The clocks of a group, and the check of how far group time may follow them (TM-2).

Any wall clock may be off by a few seconds, and that of one machine by any amount. All clocks drift,
and no two monotonic clocks agree.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.testing.world.process import ProcessClock
from fusee.testing.world.scheduler import START_US
from fusee.vr.clocks import APART_US_MAX, ROUND_NS_MAX
from sim.clocks import DRIFT_PPM_MAX

if TYPE_CHECKING:
    from fusee.log.batch import Batch
    from sim.cluster.machine import Machine

SOUND_US: Final = 2_000_000
"""By so much a clock may be set wrong that counts as sound."""
UP_NS: Final = 86_400_000_000_000
"""So much longer each machine has been up than the one before."""


class MachineClock(ProcessClock):
    """A machine's clocks. The monotonic one drifts with the wall clock, but is never set."""

    def __init__(self, machine: Machine) -> None:
        super().__init__(machine)
        self._up_ns = (machine.slot + 1) * UP_NS
        self._pace_ppm = 1_000_000 + machine.settings.drift_ppm

    def monotonic_ns(self) -> int:
        """Return for how long the machine has been up."""
        return self._up_ns + (self._scheduler.now_us - START_US) * self._pace_ppm // 1000


def ahead_of_time(batch: Batch, now_us: int) -> str | None:
    """Return what is wrong with a batch whose time no sound clock has been near to."""
    drift_us = (now_us - START_US) * 2 * DRIFT_PPM_MAX // 1_000_000
    ahead_us = batch.ts_us - now_us
    if ahead_us <= SOUND_US + drift_us + APART_US_MAX + ROUND_NS_MAX // 2000:
        return None
    return f"op {batch.op} is {ahead_us} us ahead of the true time, by one wrong clock (TM-2)"
