"""Busy workers reach the next primary within a lease period (PG-4)."""

from __future__ import annotations

from sim.harness.progress import ProgressHarness
from sim.progress.trial import Fault


def play(play: ProgressHarness) -> None:
    play.survive(Fault("cut-peers", delay_s=0.5), has_workers=True, limit_s=5.0)
