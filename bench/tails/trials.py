"""Run each load on new processes and directories, which are prepared as its setup asks."""

from __future__ import annotations

import os
import shutil
import tempfile
from contextlib import closing
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Literal

from bench.harness.deployment import ATTEMPTS_MAX, ROOT, BenchmarkError, Deployment
from bench.harness.filled import CUSTOMERS, fill
from bench.parked import id_of
from bench.preload import preloading
from bench.ratios import alternate
from bench.tails.worker import Figures

CAPACITY_RUNS = 10
"""Capacity is the rate with this many runs at a time."""
PREPARATION_S_MAX = 600.0
"""How long a worker may take for a call, besides the time of its loads."""


@dataclass(frozen=True)
class Sizes:
    """How much a run measures."""

    rounds: int
    """The rounds of a load that measures only the working tree."""
    seconds: float
    """The length of a trial."""
    capacity_s: float
    replayed_steps: int
    stored_runs: int


FULL = Sizes(rounds=3, seconds=12, capacity_s=2, replayed_steps=10_000, stored_runs=500_000)
QUICK = Sizes(rounds=1, seconds=1, capacity_s=0.2, replayed_steps=300, stored_runs=2000)


@dataclass(frozen=True)
class Setup:
    """The deployment of a trial, and its state when the load begins."""

    mode: Literal["local", "group", "server"] = "local"
    has_slow_flush: bool = False
    is_recycling: bool = False
    has_stored_runs: bool = False
    """Only the working tree can open this directory, because its code builds the store."""
    has_backup: bool = False


class Trials:
    """Runs trials, and keeps what they share: the capacities and the directory of stored runs."""

    def __init__(self, baseline: Path, place: Path, sizes: Sizes) -> None:
        self.place, self.sizes = place, sizes
        self._baseline = baseline
        self._capacities: dict[Setup, float] = {}
        self._directories: list[Path] = []

    def rate(self, setup: Setup, percent: int) -> float:
        """Return a share of the other commit's capacity on a new directory, in runs a second.

        The lowest sample so far counts, because the speed of a shared machine drifts.
        """
        new = Setup(setup.mode, setup.has_slow_flush)
        call = ("closed_loop", CAPACITY_RUNS, self.sizes.capacity_s, 0)
        lowest = min(one["runs_per_s"] for one in self._trial(self._baseline, new, call, call))
        self._capacities[new] = min(lowest, self._capacities.get(new, lowest))
        return self._capacities[new] * percent / 100

    def current(self, setup: Setup, *call: object) -> Figures:
        """Call a method of the working tree's worker."""
        return self._trial(ROOT, setup, call)[0]

    def pair(self, number: int, setup: Setup, *call: object) -> tuple[Figures, Figures]:
        """Return the figures of the working tree and of the other commit in one round."""
        trees = (ROOT, self._baseline)
        found = {side: self._trial(trees[side], setup, call)[0] for side in alternate(number)}
        return found[0], found[1]

    def delete_directories(self) -> None:
        """Free the disk. That can stall it, so do not call this between the trials of one round."""
        while self._directories:
            shutil.rmtree(self._directories.pop())
        os.sync()

    @cached_property
    def _stored(self) -> Path:
        directory = Path(tempfile.mkdtemp(dir=self.place))
        fill(directory, CUSTOMERS, self.sizes.stored_runs - CUSTOMERS)
        return directory

    def _trial(self, tree: Path, setup: Setup, *calls: tuple[object, ...]) -> list[Figures]:
        """Make the calls on a new deployment. Begin again if its primary changes."""
        timeout_s = PREPARATION_S_MAX + 2 * self.sizes.seconds
        for _ in range(ATTEMPTS_MAX):
            directory = Path(tempfile.mkdtemp(dir=self.place))
            self._directories.append(directory)
            with closing(self._deployment(tree, setup, directory)) as deployment:
                deployment.start()
                worker = deployment.primary()
                worker.timeout_s = timeout_s
                if setup.is_recycling:
                    worker.call("fill_until_recycling", str(directory / worker.name))
                    deployment.settle(1.0)
                if setup.has_stored_runs:
                    numbers = range(0, self.sizes.stored_runs, 50)
                    worker.call("place_ids_among", [id_of("ends", number) for number in numbers])
                worker.call("warm_up")
                os.sync()
                found = [worker.call(str(method), *arguments) for method, *arguments in calls]
            if None not in found:
                return found
        raise BenchmarkError(f"the primary changed in each of {ATTEMPTS_MAX} trials")

    def _deployment(self, tree: Path, setup: Setup, directory: Path) -> Deployment:
        variables = preloading("slow_flush", self.place) if setup.has_slow_flush else {}
        if setup.has_backup:
            variables["BENCH_BACKUP"] = str(directory / "backup")
        if setup.has_stored_runs:
            shutil.copytree(self._stored, directory / "local")
        return Deployment(
            tree,
            directory,
            is_replicated=setup.mode == "group",
            has_server=setup.mode == "server",
            module="bench.tails.worker",
            variables=variables,
        )
