"""When retention goes on after a corrected jump, closed runs still have their full time (TM-7)."""

from __future__ import annotations

from unittest.mock import patch

from fusee.runtime.store_sync import retention_guard
from sim.harness.clocks import HOUR_US, SECOND_US, ClockHarness

PAUSE_S = 20
"""An hour would take long to simulate. The clocks are repaired before this pause ends."""


def play(play: ClockHarness) -> None:
    with patch.object(retention_guard, "PAUSE_US", PAUSE_S * SECOND_US):
        play.run(play.episode(6 * HOUR_US))
        play.run(play.sleep(PAUSE_S + 10))  # Retention checks every 10 s.
        play.run(play.check_correction())
