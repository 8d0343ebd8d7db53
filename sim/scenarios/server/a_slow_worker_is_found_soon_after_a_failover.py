"""A failover and the move off a slow worker fit into the bound of PG-1 together (PG-10).

That also holds if the worker returns too promptly for the precaution of PG-11.
"""

from __future__ import annotations

from math import inf
from unittest.mock import patch

from fusee.server import slow_workers
from sim.harness.progress import ProgressHarness
from sim.progress.trial import Fault


def play(play: ProgressHarness) -> None:
    for late_ns in (inf, slow_workers.LATE_RETURN_NS):
        with patch.object(slow_workers, "LATE_RETURN_NS", late_ns):
            play.survive(
                Fault("slow-disk", 0, 500, delay_s=0.55),
                Fault("hang", delay_s=0.08),
                Fault("slow-cpu", -1, 10_000, delay_s=0.18),
                Fault("cut-primary", -1, direction="out", delay_s=0.38),
                has_workers=True,
                read_us=15_000,
                traffic_s=4.0,
            )
