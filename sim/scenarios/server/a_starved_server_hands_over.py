"""A primary server that is too slow for its calls, but not silent, hands over (PG-9)."""

from __future__ import annotations

from sim.harness.progress import ProgressHarness
from sim.progress.trial import Fault


def play(play: ProgressHarness) -> None:
    play.survive(Fault("slow-cpu", degree=3_000), has_workers=True)
