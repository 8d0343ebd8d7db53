"""A primary that one backup cannot reach hands over to the replica that all reach (PG-5)."""

from __future__ import annotations

from sim.harness.progress import ProgressHarness
from sim.progress.trial import Fault


def play(play: ProgressHarness) -> None:
    play.survive(Fault("cut-one-peer"), traffic_s=15.0)
    play.survive(Fault("cut-one-peer", place=1, degree=1), traffic_s=10.0, views_max=0)
