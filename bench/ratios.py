"""Timed ratios: the working tree against the release, and against the flat yardstick.

Absolute times differ severalfold between machines, so each bound is on a ratio whose two sides are
measured in the same run, in alternating blocks. A block starts its own processes and ends them:
an idle group that stayed up would take CPU from the group being measured.
"""

from __future__ import annotations

import sys
import tempfile
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.deployment import ROOT, BenchmarkError, Deployment, extract_release
from bench.raw import RawWrites
from bench.rows import UNREST, Limit, Row, failed_row
from bench.stats import p50, unrest


@dataclass(frozen=True)
class Sizes:
    """How much a run measures."""

    rounds: int
    """Blocks of each side. An even number lets each side go first equally often."""
    samples: int
    """Samples of each measure in a block."""
    chain_steps: int
    runs: int
    idle_s: float
    rest_s: float
    """The pause after load, in which the run store catches up."""


FULL = Sizes(rounds=4, samples=3, chain_steps=400, runs=1000, idle_s=0.6, rest_s=0.4)
QUICK = Sizes(rounds=1, samples=1, chain_steps=50, runs=50, idle_s=0.3, rest_s=0.05)


def chain_us(deployment: Deployment, sizes: Sizes) -> float:
    """Return the median time from one step of a lone run to the next."""
    return deployment.measure("chain_us", sizes.chain_steps)


def steps_per_s(deployment: Deployment, sizes: Sizes) -> float:
    """Return the throughput of many runs that start at once."""
    rate = deployment.measure("steps_per_s", sizes.runs)
    time.sleep(sizes.rest_s)
    return rate


def idle_percent(deployment: Deployment, sizes: Sizes) -> float:
    """Return the mean CPU use of the replicas while no run is open, in percent of a core."""

    def read() -> tuple[float, float]:
        return sum(worker.call("cpu_s") for worker in deployment.workers), time.monotonic()

    cpu_before, before = read()
    time.sleep(sizes.idle_s)
    cpu_after, after = read()
    return 100 * (cpu_after - cpu_before) / (after - before) / len(deployment.workers)


def failover_ms(deployment: Deployment, sizes: Sizes) -> float:
    """Kill the primary and return the time until a survivor has committed a new start."""
    primary = deployment.primary()
    survivors = [worker for worker in deployment.workers if worker is not primary]
    time.sleep(sizes.rest_s)
    killed_at = time.clock_gettime(time.CLOCK_MONOTONIC)
    primary.kill()
    for survivor in survivors:
        survivor.send("commit")
    committed_at: float = min([survivor.receive() for survivor in survivors])
    deployment.restart(primary)
    return (committed_at - killed_at) * 1000


@dataclass(frozen=True)
class Ratio:
    """One row: what is sampled, and the bound on the ratio of the two sides' medians."""

    name: str
    title: str
    sample: Callable[[Deployment, Sizes], float]
    template: str
    """Formats a sample with its unit."""
    aim: float
    at_most: float | None = None
    at_least: float | None = None
    baseline: str = "release"

    def row(self, current: list[list[float]], baseline: list[list[float]], floor: float) -> Row:
        """Make the row from each side's samples, by round, and the unrest of the disk floor."""
        ours, theirs = (p50([x for block in side for x in block]) for side in (current, baseline))
        rounds = [p50(one) / p50(other) for one, other in zip(current, baseline, strict=True)]
        return Row(
            self.name,
            f"{self.title} / {self.baseline}",
            f"{ours / theirs:.2f} [{min(rounds):.2f}-{max(rounds):.2f}]",
            {"ratio": ours / theirs, "current": ours, "baseline": theirs, UNREST: floor},
            [Limit("ratio", "", self.at_most, self.at_least)],
            [
                f"{self.template.format(ours)} against {self.template.format(theirs)}; "
                f"aim {self.aim:g}"
            ],
        )


# A block samples these in order: idle CPU before more load, and kills last.
REPLICATED = (
    Ratio("idle_cpu", "CPU of an idle replica", idle_percent, "{:.2f} % of a core", 0.1, 0.25),
    Ratio("replicated_chain", "replicated chain p50", chain_us, "{:,.0f} µs", 0.5, 0.65),
    Ratio(
        "replicated_throughput", "replicated throughput", steps_per_s, "{:,.0f} steps/s", 3,
        at_least=1.6,
    ),
    Ratio("failover", "kill -9 to first new commit", failover_ms, "{:.1f} ms", 0.7, 1.25),
)  # fmt: skip
LOCAL_THROUGHPUT = Ratio(
    "local_throughput", "local throughput", steps_per_s, "{:,.0f} steps/s", 3, at_least=1.6
)
LOCAL_CHAIN = Ratio(
    "local_chain", "local chain p50", chain_us, "{:,.0f} µs", 1.1, 1.25, baseline="flat yardstick"
)
NAMES = tuple(ratio.name for ratio in (*REPLICATED, LOCAL_THROUGHPUT, LOCAL_CHAIN))


def alternate(round_number: int) -> tuple[int, int]:
    """Return the order of the two sides in a round, so that drift favours neither."""
    return (0, 1) if round_number % 2 == 0 else (1, 0)


@contextmanager
def _warm_deployment(
    tree: Path, place: Path, sizes: Sizes, *, is_replicated: bool
) -> Generator[Deployment]:
    with (
        tempfile.TemporaryDirectory(dir=place) as directory,
        closing(Deployment(tree, Path(directory), is_replicated=is_replicated)) as deployment,
    ):
        deployment.start()
        chain_us(deployment, sizes)
        steps_per_s(deployment, sizes)
        if is_replicated:  # A new group adapts its timeouts during its first seconds.
            time.sleep(3 * sizes.rest_s)
        yield deployment


def _floor_unrest(place: Path) -> float:
    with RawWrites(place) as raw:
        return unrest(raw.write(200))


def against_release(
    ratios: Sequence[Ratio], place: Path, sizes: Sizes, *, is_replicated: bool
) -> list[Row]:
    """Measure ratios that share their deployments, in alternating blocks of the two trees."""
    trees = (ROOT, extract_release(place / "release"))
    samples: dict[Ratio, tuple[list[list[float]], list[list[float]]]]
    samples = {ratio: ([], []) for ratio in ratios}
    floors: list[float] = []
    for number in range(sizes.rounds):
        _progress(ratios, number, sizes)
        for side in alternate(number):
            floors.append(_floor_unrest(place))
            with _warm_deployment(trees[side], place, sizes, is_replicated=is_replicated) as one:
                for ratio in ratios:
                    block = [ratio.sample(one, sizes) for _ in range(sizes.samples)]
                    samples[ratio][side].append(block)
    return [ratio.row(*samples[ratio], p50(floors)) for ratio in ratios]


def against_yardstick(place: Path, sizes: Sizes) -> list[Row]:
    """Measure the local chain and the flat yardstick in turn, in the same process."""
    methods = ("chain_us", "flat_chain_us")
    samples: tuple[list[list[float]], list[list[float]]] = ([], [])
    floors: list[float] = []
    for number in range(sizes.rounds):
        _progress([LOCAL_CHAIN], number, sizes)
        floors.append(_floor_unrest(place))
        for blocks in samples:
            blocks.append([])
        with _warm_deployment(ROOT, place, sizes, is_replicated=False) as deployment:
            for pair in range(2 * sizes.samples):
                for side in alternate(pair):
                    samples[side][-1].append(deployment.measure(methods[side], sizes.chain_steps))
    return [LOCAL_CHAIN.row(*samples, p50(floors))]


def _progress(ratios: Sequence[Ratio], number: int, sizes: Sizes) -> None:
    names = ", ".join(ratio.name for ratio in ratios)
    print(f"{names}: round {number + 1} of {sizes.rounds}", file=sys.stderr, flush=True)


def measure(names: Sequence[str], place: Path, *, quick: bool) -> list[Row]:
    """Measure the named ratios. If a deployment fails, only the rows that share it fail."""
    sizes = QUICK if quick else FULL
    rows: list[Row] = []
    for candidates in (REPLICATED, (LOCAL_THROUGHPUT,), (LOCAL_CHAIN,)):
        ratios = [ratio for ratio in candidates if ratio.name in names]
        try:
            if LOCAL_CHAIN in ratios:
                rows += against_yardstick(place, sizes)
            elif ratios:
                rows += against_release(
                    ratios, place, sizes, is_replicated=candidates is REPLICATED
                )
        except BenchmarkError as error:
            rows += [failed_row(ratio.name, str(error)) for ratio in ratios]
    return rows
