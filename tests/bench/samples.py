"""Invented trials, for tests of what is done with results."""

from __future__ import annotations

from bench.engines.phases import Chain, Throughput
from bench.engines.results import Trial
from bench.engines.trial import Samples


def trial(gaps_us: list[float], latencies_us: dict[int, list[float]] | None = None) -> Trial:
    throughput = Throughput(steps_per_s=1234, runs_at_once=200, cpu_us_per_step=50, memory_mib=40)
    samples = Samples({}, Chain(gaps_us, 1.0), throughput, latencies_us or {}, measuring_s=1.0)
    return Trial(samples, floor_us=100.0, foreign_cpu=0.0)
