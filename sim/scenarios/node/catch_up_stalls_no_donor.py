"""A replica serves a long backlog from a slow disk, and calls succeed in time (PG-1, PG-3)."""

from __future__ import annotations

from sim.harness.progress import ProgressHarness
from sim.progress.trial import Fault


def play(play: ProgressHarness) -> None:
    play.survive(Fault("dead"), read_us=60_000, backlog=800, views_max=2)
    play.survive(
        Fault("slow-cpu", 2, 200),
        read_us=60_000,
        backlog=800,
        traffic_s=6.0,
        limit_s=2.0,
        views_max=0,
    )
