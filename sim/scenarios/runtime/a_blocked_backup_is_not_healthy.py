"""A backup whose loop is blocked degrades its group, and no failover chooses it (AD-20)."""

from __future__ import annotations

from sim.harness.health import HealthHarness


def play(play: HealthHarness) -> None:
    play.judge([("blocked", 1)], expected=["replica_blocked"])
