"""A crash at any call of a trim leaves a directory that opens."""

from __future__ import annotations

from random import Random

from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    for calls in range(10):
        other = StandaloneLogHarness()
        other.expect_opening()
        other.fill()
        other.fill()
        other.device.crash_after(calls, Random(calls))
        other.trim(other.log.durable_op)
        other.expect_opening()
        play.violations += other.violations
