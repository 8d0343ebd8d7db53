"""Elapsed times of the working tree against those of another commit, in alternating samples.

Both trees have a deployment, and one is idle while the other is measured. Each round starts new
processes, because a process's layout in memory alone can change its speed by a few percent.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from bench.harness.deployment import ROOT, Deployment
from bench.harness.gains import Gain, Pair
from bench.harness.raw import RawWrites
from bench.harness.rounds import Plan, Series, take_rounds
from bench.harness.rows import UNREST, Row
from bench.harness.stats import p50, unrest


@dataclass(frozen=True)
class Sizes:
    """How much a run measures."""

    samples_max: int
    chain_steps: int
    runs: int
    open_runs: int
    rest_s: float
    """The pause after load, in which the run stores catch up."""


FULL = Sizes(samples_max=100, chain_steps=150, runs=1000, open_runs=10_000, rest_s=0.3)
QUICK = Sizes(samples_max=1, chain_steps=20, runs=50, open_runs=100, rest_s=0.05)
MINUTES = 3.0


def chain_us(deployment: Deployment, sizes: Sizes) -> float:
    """Return the median time from one empty step of a lone run to the next."""
    return deployment.measure("chain_us", sizes.chain_steps)


def order_chain_us(deployment: Deployment, sizes: Sizes) -> float:
    """Return the same for steps that take and return the pydantic order."""
    return deployment.measure("order_chain_us", sizes.chain_steps)


def steps_per_s(deployment: Deployment, sizes: Sizes) -> float:
    """Return the throughput of many runs that start at once."""
    rate = deployment.measure("steps_per_s", sizes.runs)
    deployment.settle(sizes.rest_s)
    return rate


def idle_percent(deployment: Deployment, sizes: Sizes) -> float:
    """Return the mean CPU use of the replicas while no run is open, in percent of a core."""
    return 100 * deployment.cores_used(2 * sizes.rest_s) / len(deployment.workers)


def failover_ms(deployment: Deployment, sizes: Sizes) -> float:
    """Kill the primary of many open runs, and return the time until a survivor commits a start."""
    if deployment.primary().call("keep_open", sizes.open_runs):
        deployment.settle(sizes.rest_s)
    return deployment.failover_ms(sizes.rest_s)


@dataclass(frozen=True)
class Ratio:
    """One row. A side's figure in a round is the median of its samples."""

    gain: Gain
    sample: Callable[[Deployment, Sizes], float]
    samples: int
    """The samples of each side in a round."""


_elapsed = partial(Gain, template="{:,.0f} µs")
LOCAL = (
    Ratio(_elapsed("local_chain", "local chain p50"), chain_us, 10),
    Ratio(_elapsed("order_chain", "local chain p50, pydantic order"), order_chain_us, 4),
)
# A round samples these in order: idle CPU before more load, and kills last.
REPLICATED = (
    Ratio(Gain("idle_cpu", "CPU of an idle replica", None, template="{:.2f} %"), idle_percent, 1),
    Ratio(_elapsed("replicated_chain", "replicated chain p50"), chain_us, 4),
    Ratio(
        _elapsed(
            "replicated_throughput", "replicated throughput",
            template="{:,.0f} steps/s", is_rate=True,
        ),
        steps_per_s, 2,
    ),
    Ratio(
        _elapsed("failover", "failover with 10,000 open runs", template="{:.1f} ms"),
        failover_ms, 2,
    ),
)  # fmt: skip
NAMES = tuple(ratio.gain.name for ratio in (*LOCAL, *REPLICATED))


def alternate(number: int) -> tuple[int, int]:
    """Return the order of the two sides in a pair of samples, so that drift favours neither."""
    return (0, 1) if number % 2 == 0 else (1, 0)


def _sample_round(ratios: Sequence[Ratio], plan: Plan, number: int) -> dict[Gain, Pair]:
    """Deploy both trees, warm them up, and return the figures of one round."""
    trees, sizes = (ROOT, plan.baseline), QUICK if plan.is_quick else FULL
    is_replicated = ratios[0] in REPLICATED
    pairs: dict[Gain, Pair] = {}
    with ExitStack() as stack:
        deployments: dict[int, Deployment] = {}
        for side in alternate(number):
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=plan.place)))
            deployments[side] = Deployment(trees[side], directory, is_replicated=is_replicated)
            stack.enter_context(closing(deployments[side])).start()
            chain_us(deployments[side], sizes)
            deployments[side].measure("steps_per_s", sizes.runs // 4)
        # A new group also adapts its timeouts during its first seconds.
        time.sleep(sizes.rest_s * (4 if is_replicated else 1))
        for ratio in ratios:
            samples: tuple[list[float], list[float]] = [], []
            for pair in range(min(ratio.samples, sizes.samples_max)):
                for side in alternate(number + pair):
                    samples[side].append(ratio.sample(deployments[side], sizes))
            pairs[ratio.gain] = p50(samples[0]), p50(samples[1])
    return pairs


def disk_unrest(place: Path) -> float:
    """Return how unevenly the disk answers raw writes now."""
    with RawWrites(place) as raw:
        return unrest(raw.write(200))


def measure(names: Sequence[str], plan: Plan) -> list[Row]:
    """Measure the named ratios. If a deployment fails, only the rows that share it fail."""
    unrests: list[float] = []

    def take(number: int, wanted: list[Gain]) -> dict[Gain, Pair]:
        unrests.append(disk_unrest(plan.place))
        ratios = [ratio for ratio in (*LOCAL, *REPLICATED) if ratio.gain in wanted]
        return _sample_round(ratios, plan, number)

    series = [
        Series(kind, [ratio.gain for ratio in ratios if ratio.gain.name in names], take)
        for kind, ratios in (("local", LOCAL), ("replicated", REPLICATED))
    ]
    rows = take_rounds(series, plan, MINUTES)
    for row in rows:
        row.figures[UNREST] = p50(unrests)
    return rows
