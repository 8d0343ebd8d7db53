"""The step function that every benchmark runs, on every engine.

It records when it was called, so timings come from inside the step and not from a client.
This module imports only the standard library, because other engines' environments load it too.
"""

from __future__ import annotations

from time import perf_counter_ns

RUN_STEPS = 10
"""Steps in each run of a throughput measurement."""

stamps: list[int] = []
"""The time of each call of `increment` in this process, in ns."""


def increment(value: int) -> int:
    """Record the time and return the next value, which the following step takes as its input."""
    stamps.append(perf_counter_ns())
    return value + 1


async def increment_async(value: int) -> int:
    """Do the same as `increment`, for engines whose steps are coroutines."""
    stamps.append(perf_counter_ns())
    return value + 1
