"""Calls succeed in time beside a fleet that has no workers, or hangs (FL-7, PG-1)."""

from __future__ import annotations

from sim.harness.progress import ProgressHarness


def play(play: ProgressHarness) -> None:
    for fault in ("fleet-empty", "fleet-hang"):
        play.survive(has_workers=True, fleet_fault=fault, has_pool=True, views_max=0, limit_s=2.0)
