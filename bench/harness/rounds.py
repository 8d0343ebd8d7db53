"""Take paired rounds of two trees until each gain is decided, or the time is up."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from bench.harness.deployment import BenchmarkError
from bench.harness.gains import Gain, Pair
from bench.harness.rows import Row, failed_row, progress
from bench.harness.stats import ROUNDS_MIN

TakeRound = Callable[[int, list[Gain]], Mapping[Gain, Pair]]
"""Takes a round's number and the gains that need it, and returns the figures of at least those."""


@dataclass(frozen=True)
class Plan:
    """What a comparison with another commit needs to know."""

    baseline: Path
    """The other commit's tree."""
    place: Path
    is_quick: bool = False
    minutes: float | None = None
    """The time limit of each set of rows, if the user has replaced the sets' own."""
    is_against_c: bool = False

    def gain(self, usual: Gain) -> Gain:
        """Return a gain with the bound that it has in this comparison."""
        return usual.against_c() if self.is_against_c else usual


@dataclass(eq=False)
class Series:
    """The rounds of some gains that share their processes."""

    name: str
    gains: Sequence[Gain]
    take: TakeRound
    pairs: dict[Gain, list[Pair]] = field(default_factory=dict)
    problem: str = ""
    round_s: float = 0.0
    """How long the last round took."""

    def add_round(self, number: int, wanted: list[Gain]) -> None:
        """Measure one round, and record its figures or why it failed."""
        began_s = time.monotonic()
        with progress(f"{self.name}, round {number + 1}"):
            try:
                for gain, pair in self.take(number, wanted).items():
                    self.pairs.setdefault(gain, []).append(pair)
            except BenchmarkError as error:
                self.problem = str(error)
        self.round_s = time.monotonic() - began_s

    def rows(self) -> list[Row]:
        """Return a row for each gain."""
        if self.problem:
            return [failed_row(gain.name, self.problem) for gain in self.gains]
        return [gain.median_row(self.pairs[gain]) for gain in self.gains]


def take_rounds(all_series: Sequence[Series], plan: Plan, minutes: float) -> list[Row]:
    """Give the series a round each in turn, and return their rows. A smoke test has one round.

    Every gain gets the fewest rounds that can decide it. After those, only undecided gains get
    more, and no round begins that would end after the time limit: the plan's, or else `minutes`.
    """
    deadline_s = time.monotonic() + 60 * (plan.minutes or minutes)
    number, active = 0, [series for series in all_series if series.gains]
    while active:
        for series in list(active):
            wanted = list(series.gains)
            if number >= ROUNDS_MIN:
                has_time = time.monotonic() + series.round_s < deadline_s
                wanted = [one for one in wanted if has_time and one.is_undecided(series.pairs[one])]
            if wanted:
                series.add_round(number, wanted)
            if plan.is_quick or series.problem or not wanted:
                active.remove(series)
        number += 1
    return [row for series in all_series for row in series.rows()]
