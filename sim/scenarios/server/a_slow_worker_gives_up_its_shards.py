"""The shards of a worker that keeps its lease, but is too slow for its calls, move (PG-10)."""

from __future__ import annotations

from sim.harness.progress import ProgressHarness
from sim.progress.trial import Fault


def play(play: ProgressHarness) -> None:
    play.survive(Fault("slow-cpu", -1, 7_000), has_workers=True, traffic_s=12.0, views_max=0)
