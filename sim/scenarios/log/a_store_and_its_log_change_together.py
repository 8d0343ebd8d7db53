"""A power cut at any call of a checkpoint install leaves the old state or the new (C-3)."""

from __future__ import annotations

from random import Random

from sim.harness.replica_log import ReplicaLogHarness

CALLS = 16
"""More than there are."""


def play(play: ReplicaLogHarness) -> None:
    for calls in range(CALLS):
        one = ReplicaLogHarness()
        one.write(3)
        one.enter(2)
        one.cut_off(one.jump_duty(2, op=6, count=2), calls, Random(calls))
        one.check()
