"""A primary that no worker reaches hands over, and one that some reach stays (PG-5)."""

from __future__ import annotations

from sim.harness.progress import ProgressHarness
from sim.progress.trial import Fault


def play(play: ProgressHarness) -> None:
    play.survive(Fault("cut-workers"), has_workers=True)
    play.survive(Fault("cut-primary", place=-1), has_workers=True, traffic_s=12.0, views_max=0)
