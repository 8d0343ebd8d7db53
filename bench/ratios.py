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

from bench.deployment import ROOT, BenchmarkError, Deployment
from bench.gains import ELAPSED_FLOOR, Gain
from bench.raw import RawWrites
from bench.rows import UNREST, Row, failed_row, progress
from bench.stats import p50, unrest


@dataclass(frozen=True)
class Sizes:
    """How much a run measures."""

    rounds: int
    samples_max: int
    chain_steps: int
    runs: int
    open_runs: int
    rest_s: float
    """The pause after load, in which the run stores catch up."""


FULL = Sizes(rounds=3, samples_max=100, chain_steps=150, runs=1000, open_runs=10_000, rest_s=0.3)
QUICK = Sizes(rounds=1, samples_max=1, chain_steps=20, runs=50, open_runs=100, rest_s=0.05)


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
    """One row: a gain between the medians of the two sides' samples."""

    gain: Gain
    sample: Callable[[Deployment, Sizes], float]
    samples: int
    """The samples of each side in a round."""

    def row(
        self, current: list[list[float]], baseline: list[list[float]], raw_unrest: float
    ) -> Row:
        """Make the row from each side's samples, by round, and the unrest of the disk floor."""
        medians = (p50([x for block in side for x in block]) for side in (current, baseline))
        rounds = list(map(self.gain.of, map(p50, current), map(p50, baseline)))
        row = self.gain.row(*medians)
        row.text += f" [{min(rounds):.2f}-{max(rounds):.2f}]"
        row.figures[UNREST] = raw_unrest
        return row


_elapsed = partial(Gain, template="{:,.0f} µs", bound=ELAPSED_FLOOR)
LOCAL = (
    Ratio(_elapsed("local_chain", "local chain p50"), chain_us, 20),
    Ratio(_elapsed("order_chain", "local chain p50, pydantic order"), order_chain_us, 4),
)
# A round samples these in order: idle CPU before more load, and kills last.
REPLICATED = (
    Ratio(Gain("idle_cpu", "CPU of an idle replica", None, template="{:.2f} %"), idle_percent, 1),
    Ratio(_elapsed("replicated_chain", "replicated chain p50"), chain_us, 8),
    Ratio(
        _elapsed(
            "replicated_throughput", "replicated throughput",
            template="{:,.0f} steps/s", is_rate=True,
        ),
        steps_per_s, 6,
    ),
    Ratio(
        _elapsed("failover", "failover with 10,000 open runs", template="{:.1f} ms"),
        failover_ms, 5,
    ),
)  # fmt: skip
NAMES = tuple(ratio.gain.name for ratio in (*LOCAL, *REPLICATED))

Samples = dict[Ratio, tuple[list[list[float]], list[list[float]]]]
"""For each ratio, the samples of the working tree and of the other commit, by round."""


def alternate(number: int) -> tuple[int, int]:
    """Return the order of the two sides in a pair of samples, so that drift favours neither."""
    return (0, 1) if number % 2 == 0 else (1, 0)


def _sample_round(
    samples: Samples, trees: Sequence[Path], place: Path, sizes: Sizes, number: int
) -> None:
    """Deploy both trees, warm them up, and add one round to the samples."""
    is_replicated = next(iter(samples)) in REPLICATED
    with ExitStack() as stack:
        deployments: dict[int, Deployment] = {}
        for side in alternate(number):
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=place)))
            deployments[side] = Deployment(trees[side], directory, is_replicated=is_replicated)
            stack.enter_context(closing(deployments[side])).start()
            chain_us(deployments[side], sizes)
            deployments[side].measure("steps_per_s", sizes.runs // 4)
        # A new group also adapts its timeouts during its first seconds.
        time.sleep(sizes.rest_s * (4 if is_replicated else 1))
        for ratio, sides in samples.items():
            for blocks in sides:
                blocks.append([])
            for pair in range(min(ratio.samples, sizes.samples_max)):
                for side in alternate(number + pair):
                    sides[side][-1].append(ratio.sample(deployments[side], sizes))


def disk_unrest(place: Path) -> float:
    """Return how unevenly the disk answers raw writes now."""
    with RawWrites(place) as raw:
        return unrest(raw.write(200))


def measure(names: Sequence[str], baseline: Path, place: Path, *, quick: bool) -> list[Row]:
    """Measure the named ratios. If a deployment fails, only the rows that share it fail."""
    sizes = QUICK if quick else FULL
    rows: list[Row] = []
    for kind, candidates in (("local", LOCAL), ("replicated", REPLICATED)):
        samples: Samples = {ratio: ([], []) for ratio in candidates if ratio.gain.name in names}
        unrests: list[float] = []
        try:
            for number in range(sizes.rounds if samples else 0):
                with progress(f"{kind}, round {number + 1} of {sizes.rounds}"):
                    unrests.append(disk_unrest(place))
                    _sample_round(samples, (ROOT, baseline), place, sizes, number)
        except BenchmarkError as error:
            rows += [failed_row(ratio.gain.name, str(error)) for ratio in samples]
        else:
            rows += [ratio.row(*sides, p50(unrests)) for ratio, sides in samples.items()]
    return rows
