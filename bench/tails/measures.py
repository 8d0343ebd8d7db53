"""The rows about latency under load, and their bounds. bench/METHOD.md has the method."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from bench.deployment import BenchmarkError
from bench.engines.phases import arrivals
from bench.gains import ELAPSED_FLOOR, Gain
from bench.ratios import disk_unrest
from bench.rows import UNREST, Limit, Row, failed_row, progress
from bench.stats import p99
from bench.tails.open_loop import floor_ms
from bench.tails.trials import FULL, QUICK, Setup, Trials
from bench.tails.worker import Figures

P50_BOUND = 0.85
TAIL_FLOOR = 0.5
"""The bound of a p99 or a block. Both vary much between equal trials."""
SATURATED_CORES = 0.9
BACKGROUND_PERCENT = 15
"""The load beside a replay or an export."""
FULL_LOAD_RUNS = 100

Target = tuple[float, float] | tuple[None, None]
"""A bound and an aim."""
REPORTED = (None, None)


def lowest(rounds: Sequence[Figures]) -> Figures:
    """Return the lowest value of each figure, because a disturbance can only add time."""
    return {name: min(one[name] for one in rounds) for name in rounds[0]}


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

    def measure(self, name: str, trials: Trials) -> list[Row]:
        rate, seconds = trials.rate(self.setup, self.percent), trials.sizes.seconds
        current: list[Figures] = []
        baseline: list[Figures] = []
        for seed in range(trials.sizes.rounds):
            call = ("open_loop", rate, seconds, seed)
            if self.setup.has_stored_runs:
                ours = trials.current(self.setup, *call)
            else:
                ours, theirs = trials.pair(seed, self.setup, *call)
                baseline.append(theirs)
            floor = p99(floor_ms(trials.place, arrivals(rate, seconds / 4, seed)))
            current.append(ours | {"runs_per_s": rate, "floor_p99": floor})
        return self.rows(name, current, baseline)

    def rows(self, name: str, current: list[Figures], baseline: list[Figures]) -> list[Row]:
        """Make the rows from each side's rounds. Without a baseline there are no gains."""
        rows = [self._spread_row(name, current)]
        if any(lowest(side)["cores"] > SATURATED_CORES for side in (current, baseline) if side):
            rows[0].notes.append("an engine was saturated, so the machine may have slowed down")
        if not baseline:
            return rows
        ours, theirs = lowest(current), lowest(baseline)
        bounds = {"p50": P50_BOUND} | dict.fromkeys(self.bounded, TAIL_FLOOR)
        for figure, label in (("p50", "p50"), ("p99", "p99"), ("block", "the longest block")):
            title = f"{self.title}: gain of {label}"
            gain = Gain(f"{name}_{figure}", title, bounds.get(figure), "{:,.2f} ms")
            rows.append(gain.row(ours[figure], theirs[figure]))
        return rows

    def _spread_row(self, name: str, rounds: list[Figures]) -> Row:
        best, (bound, aim) = lowest(rounds), self.spread
        spread = best["p99"] / best["p50"]
        notes = [
            "{p99:,.2f} ms over {p50:,.2f} ms at {runs_per_s:,.0f} runs/s".format_map(best)
            + (f"; aim {aim:g}" if aim else ""),
            f"p99 {max(one['p99'] for one in rounds):,.2f} ms in the worst round, and"
            f" {best['floor_p99']:.2f} ms for raw writes; longest block {best['block']:,.2f} ms",
            f"{best['cores']:.0%} of a core;"
            f" full collections: {sum(one['full_collections'] for one in rounds):.0f}",
        ]
        limits = [Limit("spread", "", at_most=bound)] if bound else []
        figures = best | {"spread": spread}
        return Row(name, f"{self.title}: p99 / p50", f"{spread:.2f}", figures, limits, notes)


@dataclass(frozen=True)
class Background:
    """The p50 of runs during an export if the setup has a backup, or else during a replay."""

    setup: Setup

    def measure(self, name: str, trials: Trials) -> list[Row]:
        sizes, rate = trials.sizes, trials.rate(self.setup, BACKGROUND_PERCENT)
        if self.setup.has_backup:
            what, method, more = f"an export of {sizes.stored_runs:,} runs", "during_export", []
        else:
            steps = sizes.replayed_steps
            what, method, more = f"a replay of {steps:,} steps", "during_replay", [steps]
        rounds = [
            trials.current(self.setup, method, rate, sizes.seconds, seed, *more)
            for seed in range(sizes.rounds)
        ]
        return [self.row(name, what, lowest(rounds) | {"runs_per_s": rate})]

    @staticmethod
    def row(name: str, what: str, figures: Figures) -> Row:
        ratio = figures["p50"] / figures["p50_without"]
        notes = (
            "{p50:,.2f} ms against {p50_without:,.2f} ms at {runs_per_s:,.0f} runs/s; aim 1.2",
            "p99 {p99:,.2f} ms; longest block {block:,.2f} ms; the work took {job_s:.1f} s",
        )
        return Row(
            name,
            f"standalone, during {what}: p50 / p50 without",
            f"{ratio:.2f}",
            figures | {"ratio": ratio},
            [Limit("ratio", "", at_most=2)],
            [note.format_map(figures) for note in notes],
        )


@dataclass(frozen=True)
class FullLoad:
    """The rate of a saturated engine. Background work that falls behind lowers it."""

    where: str
    setup: Setup
    note_bytes: int = 0

    def measure(self, name: str, trials: Trials) -> list[Row]:
        # Large orders fill the disk quickly.
        seconds = trials.sizes.seconds / (3 if self.note_bytes else 1)
        call = ("closed_loop", FULL_LOAD_RUNS, seconds, self.note_bytes)
        pairs = [trials.pair(number, self.setup, *call) for number in range(trials.sizes.rounds)]
        sides = [
            max(side, key=lambda one: one["stored_per_s"]) for side in zip(*pairs, strict=True)
        ]
        title = f"{self.where}: gain of the rate at full load"
        gain = Gain(name, title, ELAPSED_FLOOR, "{:,.0f} runs/s", is_rate=True)
        row = gain.row(*(side["stored_per_s"] for side in sides))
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


def measure(
    names: Sequence[str],
    baseline: Path,
    place: Path,
    *,
    quick: bool,
    seconds: float | None = None,
) -> list[Row]:
    """Measure the named loads. If one fails, the others are still measured."""
    sizes = QUICK if quick else FULL
    trials = Trials(baseline, place, replace(sizes, seconds=seconds or sizes.seconds))
    rows: list[Row] = []
    for name in filter(names.__contains__, MEASURES):
        with progress(name):
            try:
                found = MEASURES[name].measure(name, trials)
            except BenchmarkError as error:
                found = [failed_row(name, str(error))]
            os.sync()
            unrest = disk_unrest(place)
            trials.delete_directories()
        for row in found:
            row.figures[UNREST] = unrest
        rows += found
    return rows
