"""A failover and the move off a slow worker fit into the bound of PG-1 together (PG-10)."""

from __future__ import annotations

from sim.harness.progress import ProgressHarness
from sim.progress.trial import Fault


def play(play: ProgressHarness) -> None:
    play.survive(
        Fault("slow-disk", 0, 500, delay_s=0.55),
        Fault("hang", delay_s=0.08),
        Fault("slow-cpu", -1, 10_000, delay_s=0.18),
        Fault("cut-primary", -1, direction="out", delay_s=0.3),
        has_workers=True,
        read_us=15_000,
        traffic_s=4.0,
    )
