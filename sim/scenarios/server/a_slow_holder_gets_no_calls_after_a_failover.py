"""After a hang, the calls that have waited do not queue at a slow worker (PG-11)."""

from __future__ import annotations

from sim.harness.progress import ProgressHarness
from sim.progress.trial import Fault


def play(play: ProgressHarness) -> None:
    play.survive(
        Fault("hang", delay_s=0.04), Fault("slow-cpu", -1, 15_000, delay_s=0.8), has_workers=True
    )
