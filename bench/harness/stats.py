"""Statistics and the formatting of times."""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import pairwise
from statistics import median

ROUNDS_MIN = 5
"""The fewest values for which `median_interval` is finite."""


def p50(values: Sequence[float]) -> float:
    """The median; NaN without values, which no limit accepts."""
    return float(median(values)) if values else math.nan


def p99(values: Sequence[float]) -> float:
    """The 99th percentile by nearest rank; NaN without values."""
    return float(sorted(values)[math.ceil(len(values) * 99 / 100) - 1]) if values else math.nan


def median_interval(values: Sequence[float]) -> tuple[float, float]:
    """Return a distribution-free confidence interval for the median of independent values.

    Its ends are the k-th lowest and the k-th highest value, so it contains their median. Each value
    is below the true median with a probability of one half, which gives the binomial risk that an
    end is on the wrong side. That risk may be 1 / (6 n): 3 % for five values, and less for more,
    because a caller that looks after each new value has many chances to be wrong.
    """
    count, dropped, outcomes = len(values), -1, 0
    for below in range(count):
        outcomes += math.comb(count, below)
        if 6 * count * outcomes > 2**count:
            break
        dropped = below
    if dropped < 0:
        return -math.inf, math.inf
    ordered = sorted(values)
    return ordered[dropped], ordered[-1 - dropped]


def median_ratio(over: Sequence[float], under: Sequence[float]) -> float:
    """Return the median of the ratios of paired rounds, in which a drift of speed cancels out."""
    return p50([one / other for one, other in zip(over, under, strict=True)])


def unrest(took: Sequence[float]) -> float:
    """The median over the 2nd percentile: about 1.2 for a disk in peace, 40 with the CPUs taken."""
    return p50(took) / sorted(took)[len(took) // 50] if took else math.nan


def gaps(stamps: Sequence[int]) -> list[int]:
    """What lies between each stamp and the next."""
    return [after - before for before, after in pairwise(stamps)]


def us(ns: float) -> str:
    """Nanoseconds as people read them."""
    return f"{ns / 1000:.0f} µs" if ns >= 99_500 else f"{ns / 1000:.1f} µs"


def spread(values: Sequence[float]) -> str:
    """The median of rounds with the lowest and highest: how far to trust it."""
    return f"{p50(values):.2f} [{min(values):.2f}-{max(values):.2f}]" if values else "-"
