"""Invented trials, for tests of what is done with results."""

from __future__ import annotations

from dataclasses import replace

from bench.engines.phases import Chain, Throughput
from bench.engines.results import Trial
from bench.engines.trial import Samples


def trial(
    gaps_us: list[float],
    latencies_us: dict[int, list[float]] | None = None,
    steps_per_s: float = 1234,
) -> Trial:
    throughput = Throughput(steps_per_s, runs_at_once=200, cpu_us_per_step=50, memory_mib=40)
    samples = Samples(
        {},
        {"empty": Chain(gaps_us, 1.0), "order": Chain([2 * gap for gap in gaps_us], 1.0)},
        {"empty": throughput, "order": replace(throughput, steps_per_s=steps_per_s / 2)},
        latencies_us or {},
        measuring_s=1.0,
    )
    return Trial(samples, floor_us=100.0, foreign_cpu=0.0)
