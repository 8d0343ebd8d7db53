"""With default settings, calls go on soon after an application has hung for 10 s (PG-6)."""

from __future__ import annotations

from sim.harness.progress import ProgressHarness
from sim.progress.trial import Fault


def play(play: ProgressHarness) -> None:
    play.survive(Fault("hang"), limit_s=12.0)
