"""The rows about latency under load, and their bounds. bench/METHOD.md has the method."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace

from bench.engines.phases import arrivals
from bench.harness.deployment import BenchmarkError
from bench.harness.gains import FLOOR, TAIL_FLOOR, Gain, Pair
from bench.harness.rounds import Plan, Series, take_rounds
from bench.harness.rows import UNREST, Limit, Row, failed_row, progress
from bench.harness.stats import median_ratio, p50, p99
from bench.ratios import disk_unrest
from bench.tails.open_loop import floor_ms
from bench.tails.trials import FULL, QUICK, Setup, Trials
from bench.tails.worker import Figures

MINUTES = 9.0
SATURATED_CORES = 0.9
BACKGROUND_PERCENT = 15
"""The load beside a replay or an export."""
FULL_LOAD_RUNS = 100

Target = tuple[float, float] | tuple[None, None]
"""A bound and an aim."""
REPORTED = (None, None)


Sides = tuple[Figures, ...]
"""One round's figures of the working tree, and then those of the other commit if it took part."""


def medians(rounds: Sequence[Figures]) -> Figures:
    """Return the median of each figure that the first round has."""
    return {name: p50([one[name] for one in rounds if name in one]) for name in rounds[0]}


def ratio_of(rounds: Sequence[Figures], over: str, under: str) -> float:
    """Return the median of the rounds' ratios of two figures."""
    return median_ratio([one[over] for one in rounds], [one[under] for one in rounds])


@dataclass(frozen=True)
class Tail:
    """Open-loop latency at a share of the other commit's capacity."""

    where: str
    setup: Setup
    percent: int
    spread: Target = REPORTED
    """For p99 / p50 in the working tree."""
    bounded: tuple[str, ...] = ()
    """Which of the gains `p99` and `block` have a bound."""

    @property
    def title(self) -> str:
        return f"{self.where}, {self.percent} % load"

    def gains(self, name: str) -> dict[Gain, str]:
        """Return the gains, each with its figure. The other commit cannot open stored runs."""
        if self.setup.has_stored_runs:
            return {}
        bounds = {"p50": FLOOR} | dict.fromkeys(self.bounded, TAIL_FLOOR)
        gains: dict[Gain, str] = {}
        for figure, label in (("p50", "p50"), ("p99", "p99"), ("block", "the longest block")):
            title = f"{self.title}: gain of {label}"
            gains[Gain(f"{name}_{figure}", title, bounds.get(figure), "{:,.2f} ms")] = figure
        return gains

    def take(self, trials: Trials, earlier: Sequence[Sides]) -> Sides:
        """Measure a round. The first one also finds the rate, and the latency of raw writes."""
        seed, seconds = len(earlier), trials.sizes.seconds
        rate = earlier[0][0]["runs_per_s"] if earlier else trials.rate(self.setup, self.percent)
        call = ("open_loop", rate, seconds, seed)
        if self.setup.has_stored_runs:
            sides: Sides = (trials.current(self.setup, *call),)
        else:
            sides = trials.pair(seed, self.setup, *call)
        sides[0]["runs_per_s"] = rate
        if not earlier:
            sides[0]["floor_p99"] = p99(floor_ms(trials.place, arrivals(rate, seconds / 4, seed)))
        return sides

    def rows(self, name: str, rounds: Sequence[Sides], gains: list[Row]) -> list[Row]:
        """Return the row of the working tree's own figures, and then those of the gains."""
        row = self._spread_row(name, [sides[0] for sides in rounds])
        if any(medians(side)["cores"] > SATURATED_CORES for side in zip(*rounds, strict=True)):
            row.notes.append("an engine was saturated, so the machine may have slowed down")
        return [row, *gains]

    def _spread_row(self, name: str, rounds: list[Figures]) -> Row:
        usual, (bound, aim) = medians(rounds), self.spread
        spread = ratio_of(rounds, "p99", "p50")
        notes = [
            "{p99:,.2f} ms over {p50:,.2f} ms at {runs_per_s:,.0f} runs/s".format_map(usual)
            + (f"; aim {aim:g}" if aim else ""),
            f"p99 {max(one['p99'] for one in rounds):,.2f} ms in the worst round, and"
            f" {usual['floor_p99']:.2f} ms for raw writes; longest block {usual['block']:,.2f} ms",
            f"{usual['cores']:.0%} of a core;"
            f" full collections: {sum(one['full_collections'] for one in rounds):.0f}",
        ]
        limits = [Limit("spread", "", at_most=bound)] if bound else []
        figures = usual | {"spread": spread}
        return Row(name, f"{self.title}: p99 / p50", f"{spread:.2f}", figures, limits, notes)


@dataclass(frozen=True)
class Background:
    """The p50 of runs during an export if the setup has a backup, or else during a replay."""

    setup: Setup

    def gains(self, _name: str) -> dict[Gain, str]:
        """Return nothing, because only the working tree is measured."""
        return {}

    def take(self, trials: Trials, earlier: Sequence[Sides]) -> Sides:
        """Measure a round. The first one also finds the rate."""
        sizes, setup = trials.sizes, self.setup
        rate = earlier[0][0]["runs_per_s"] if earlier else trials.rate(setup, BACKGROUND_PERCENT)
        call = (rate, sizes.seconds, len(earlier))
        if setup.has_backup:
            size, found = sizes.stored_runs, trials.current(setup, "during_export", *call)
        else:
            size = sizes.replayed_steps
            found = trials.current(setup, "during_replay", *call, size)
        return (found | {"runs_per_s": rate, "size": size},)

    def rows(self, name: str, rounds: Sequence[Sides], _gains: list[Row]) -> list[Row]:
        """Return the row of the p50 during the work, relative to the p50 without it."""
        current = [sides[0] for sides in rounds]
        figures, ratio = medians(current), ratio_of(current, "p50", "p50_without")
        what = "an export of {:,.0f} runs" if self.setup.has_backup else "a replay of {:,.0f} steps"
        notes = (
            "{p50:,.2f} ms against {p50_without:,.2f} ms at {runs_per_s:,.0f} runs/s; aim 1.2",
            "p99 {p99:,.2f} ms; longest block {block:,.2f} ms; the work took {job_s:.1f} s",
        )
        row = Row(
            name,
            f"standalone, during {what.format(figures['size'])}: p50 / p50 without",
            f"{ratio:.2f}",
            figures | {"ratio": ratio},
            [Limit("ratio", "", at_most=2)],
            [note.format_map(figures) for note in notes],
        )
        return [row]


@dataclass(frozen=True)
class FullLoad:
    """The rate of a saturated engine. Background work that falls behind lowers it."""

    where: str
    setup: Setup
    note_bytes: int = 0

    def gains(self, name: str) -> dict[Gain, str]:
        """Return the gain, with its figure."""
        title = f"{self.where}: gain of the rate at full load"
        return {Gain(name, title, template="{:,.0f} runs/s", is_rate=True): "stored_per_s"}

    def take(self, trials: Trials, earlier: Sequence[Sides]) -> Sides:
        """Measure a round."""
        # Large orders fill the disk quickly.
        seconds = trials.sizes.seconds / (3 if self.note_bytes else 1)
        call = ("closed_loop", FULL_LOAD_RUNS, seconds, self.note_bytes)
        return trials.pair(len(earlier), self.setup, *call)

    def rows(self, _name: str, rounds: Sequence[Sides], gains: list[Row]) -> list[Row]:
        """Return the row of the gain, with the medians of further figures as notes."""
        (row,), sides = gains, [medians(side) for side in zip(*rounds, strict=True)]
        for figure, note in (
            ("slowest", "slowest run {:,.0f} ms against {:,.0f} ms"),
            ("lag_s", "the store caught up in {:.2f} s against {:.2f} s"),
            ("peak_mib", "peak memory {:,.0f} MiB against {:,.0f} MiB"),
        ):
            row.notes.append(note.format(*(side[figure] for side in sides)))
        return [row]


LOCAL, GROUP, SERVER = Setup(), Setup("group"), Setup("server")
SLOW, STORED = Setup(has_slow_flush=True), Setup(has_stored_runs=True)
SETS: dict[str, dict[str, Tail | Background | FullLoad]] = {
    "tails": {
        "local_5": Tail("standalone", LOCAL, 5, spread=(3, 2), bounded=("block",)),
        "local_50": Tail("standalone", LOCAL, 50, bounded=("p99", "block")),
        "group_5": Tail("a group", GROUP, 5, spread=(3, 2), bounded=("p99",)),
        "group_50": Tail("a group", GROUP, 50, bounded=("p99", "block")),
        "during_replay": Background(LOCAL),
    },
    "long_tails": {
        "server_5": Tail("server mode", SERVER, 5),
        "server_50": Tail("server mode", SERVER, 50),
        "recycled_50": Tail("standalone, recycled segments", Setup(is_recycling=True), 50),
        "slow_50": Tail("standalone, flush of 1 ms", SLOW, 50),
        "stored_5": Tail("standalone, 500,000 stored runs", STORED, 5),
        "stored_50": Tail("standalone, 500,000 stored runs", STORED, 50),
        "during_export": Background(replace(STORED, has_backup=True)),
    },
    "full_load": {
        "full_local": FullLoad("standalone", LOCAL),
        "full_group": FullLoad("a group", GROUP),
        "full_large": FullLoad("orders of 100 KB", LOCAL, 100_000),
        "full_local_slow": FullLoad("standalone, flush of 1 ms", SLOW),
        "full_group_slow": FullLoad("a group, flush of 1 ms", replace(SLOW, mode="group")),
        "full_large_slow": FullLoad("orders of 100 KB, flush of 1 ms", SLOW, 100_000),
    },
}
MEASURES = {name: one for members in SETS.values() for name, one in members.items()}


class Rounds:
    """The rounds of one load."""

    def __init__(self, name: str, trials: Trials) -> None:
        self._name, self._load, self._trials = name, MEASURES[name], trials
        self._figure_of = self._load.gains(name)
        self._rounds: list[Sides] = []
        self._unrests: list[float] = []
        self.series = Series(name, list(self._figure_of), lambda *_: self._take())

    def rows(self) -> list[Row]:
        """Return the rows, after `take_rounds`. A load without gains is measured only now."""
        if self.series.problem:
            return [failed_row(self._name, self.series.problem)]
        if not self.series.gains:
            with progress(self._name):
                try:
                    for _ in range(self._trials.sizes.rounds):
                        self._take()
                except BenchmarkError as error:
                    return [failed_row(self._name, str(error))]
        rows = self._load.rows(self._name, self._rounds, self.series.rows())
        for row in rows:
            row.figures[UNREST] = p50(self._unrests)
        return rows

    def _take(self) -> dict[Gain, Pair]:
        try:
            sides = self._load.take(self._trials, self._rounds)
            os.sync()
            self._unrests.append(disk_unrest(self._trials.place))
        finally:
            self._trials.delete_directories()
        self._rounds.append(sides)
        return {gain: (sides[0][name], sides[1][name]) for gain, name in self._figure_of.items()}


def measure(names: Sequence[str], plan: Plan, *, seconds: float | None = None) -> list[Row]:
    """Measure the named loads. If one fails, the others are still measured."""
    sizes = QUICK if plan.is_quick else FULL
    trials = Trials(plan.baseline, plan.place, replace(sizes, seconds=seconds or sizes.seconds))
    rows: list[Row] = []
    for members in SETS.values():
        loads = [Rounds(name, trials) for name in members if name in names]
        take_rounds([load.series for load in loads], plan, MINUTES)
        rows += [row for load in loads for row in load.rows()]
    return rows
