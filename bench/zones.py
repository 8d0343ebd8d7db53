"""The time of a dependent step as between cloud zones: TLS, a round trip of 1 ms, a flush of 1 ms.

bench/METHOD.md has the method.
"""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import NamedTuple

from bench.harness import worker
from bench.harness.deployment import FUSEE_COMMAND, ROOT, BenchmarkError, ChildProcess
from bench.harness.raw import RawWrites
from bench.harness.rows import UNREST, Limit, Row, failed_row, progress
from bench.harness.slow_link import ONE_WAY_NS, SlowLinks
from bench.harness.stats import p50, spread
from bench.harness.tls_group import TlsGroup
from bench.preload import preloading
from bench.reporting.tables import duration

RATIO_MAX = 1.5
FLUSH_US, ROUND_TRIP_US = 1000, 2 * ONE_WAY_NS / 1000
SAMPLES, STEPS, QUICK_STEPS = 7, 200, 20


class Layout(NamedTuple):
    """Where the steps run."""

    title: str
    has_servers: bool = True
    is_worker_far: bool = False


LAYOUTS = {
    "zones_group": Layout("a group", has_servers=False),
    "zones_servers": Layout("three servers, with the worker in the primary's zone"),
    "zones_far_worker": Layout(
        "three servers, with the worker in another zone", is_worker_far=True
    ),
}


class Sample(NamedTuple):
    """Medians that were measured one after the other."""

    step_us: float
    round_trip_us: float
    flush_us: float


class Worker(worker.Worker):
    """Also measures the flush, because only its process has the preloaded library."""

    async def flush_us(self, directory: str, count: int) -> float:
        with RawWrites(Path(directory)) as raw:
            return p50(raw.write(count)) / 1000


def row(name: str, samples: Sequence[Sample]) -> Row:
    """Divide the time of a step by that of one round trip and one flush."""
    layout, median = LAYOUTS[name], Sample(*map(p50, zip(*samples, strict=True)))
    least_us = FLUSH_US + ROUND_TRIP_US * (2 if layout.is_worker_far else 1)
    if median.step_us < least_us:
        return failed_row(name, f"a step took {duration(median.step_us)}, so it missed a delay")
    ratios = [one.step_us / (one.round_trip_us + one.flush_us) for one in samples]
    unrest = max(median.round_trip_us / ROUND_TRIP_US, median.flush_us / FLUSH_US)
    return Row(
        name,
        f"{layout.title}: a step / (round trip + flush)",
        spread(ratios),
        {"ratio": p50(ratios), UNREST: unrest, **median._asdict()},
        [] if layout.is_worker_far else [Limit("ratio", "", at_most=RATIO_MAX)],
        ["step {}, round trip {}, flush {}".format(*map(duration, median))],
    )


def _deploy(layout: Layout, directory: Path, links: SlowLinks, stack: ExitStack) -> ChildProcess:
    """Start the processes, and return the one in which steps run."""
    group = TlsGroup(directory, links.route)

    def start(config: Path, *arguments: str) -> ChildProcess:
        variables = dict.fromkeys(("FUSEE_CONFIG", "BENCH_CONFIG"), str(config))
        variables |= preloading("slow_flush", directory)
        process = ChildProcess(ROOT, arguments, config.with_suffix(".log"), variables=variables)
        return stack.enter_context(closing(process))

    if layout.has_servers:
        for config in group.configs.values():
            start(config, *FUSEE_COMMAND, "server")
        url = group.url(links.route) if layout.is_worker_far else group.url()
        targets = {group.worker_config: url}
    else:
        targets = {config: str(directory / name) for name, config in group.configs.items()}
    workers = [start(config, "-m", "bench.zones", target) for config, target in targets.items()]
    group.init()
    pid = workers[0].call("primary")
    return next(one for one in workers if one.pid == pid)


def _samples(layout: Layout, place: Path, count: int, steps: int) -> list[Sample]:
    samples: list[Sample] = []
    with tempfile.TemporaryDirectory(dir=place) as directory, ExitStack() as stack:
        links = stack.enter_context(closing(SlowLinks(place)))
        process = _deploy(layout, Path(directory), links, stack)
        process.call("chain_us", 3 * steps)  # A warm-up.
        for _ in range(count):
            if (step_us := process.call("chain_us", steps)) is None:
                raise BenchmarkError("steps ran twice or elsewhere; measure on a quieter machine")
            round_trip_us = p50(links.round_trips_ns(steps // 4)) / 1000
            flush_us = process.call("flush_us", directory, steps // 4)
            samples.append(Sample(step_us, round_trip_us, flush_us))
    return samples


def measure(names: Sequence[str], place: Path, *, quick: bool) -> list[Row]:
    """Measure the named layouts."""
    rows: list[Row] = []
    size = (2, QUICK_STEPS) if quick else (SAMPLES, STEPS)
    for name in filter(names.__contains__, LAYOUTS):
        with progress(name):
            try:
                rows.append(row(name, _samples(LAYOUTS[name], place, *size)))
            except BenchmarkError as error:
                rows.append(failed_row(name, str(error)))
    return rows


if __name__ == "__main__":
    worker.main(Worker)
