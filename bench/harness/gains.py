"""The gains of the working tree over another commit, and their bounds and aims.

A gain is the other commit's cost over the working tree's, so more than 1 is better.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

from bench.harness.rows import Limit, Row
from bench.harness.stats import median_interval, p50

BASELINES = ("dbf1cead", "dc66346a", "52e3cb36")
"""The releases that have been the baseline. Only gains over one of them are published."""
REFERENCE = BASELINES[-1]
"""The default baseline, which is the previous release."""
FLOOR, TAIL_FLOOR = 0.97, 0.8
"""The usual bound, and that of a p99 or of the longest block."""
WITH_C_MODULE = "52e3cb36"
"""The only release that copies and writes values in C."""
TARGETS_AGAINST_C: dict[str, tuple[float, float | None]] = {
    "empty": (0.93, None),
    "model-1k": (0.82, None),
    "model-10k": (0.72, None),
    "model-100k": (0.88, None),
    "dict-10k": (0.83, None),
    "dict-100k": (0.9, None),
    "shared-model-10k": (0.85, None),
    "shared-model-100k": (0.8, None),
    "shared-dict-100k": (0.82, None),
    "cold-update-1k": (0.92, None),
    "order_tuned_gc": (0.93, 1.2),
}
"""The bounds and aims against that release."""

Pair = tuple[float, float]
"""The figures of the working tree and of the other commit in one round."""


@dataclass(frozen=True)
class Gain:
    """What a row compares, and what it must reach."""

    name: str
    title: str
    bound: float | None = FLOOR
    """The least gain, or None if the gain is only reported."""
    template: str = "{:,.1f} µs"
    """Formats a side's figure with its unit."""
    is_rate: bool = False
    """Whether a larger figure is better."""
    aim: float | None = None

    def of(self, current: float, baseline: float) -> float:
        """Return the gain that two figures show."""
        return current / baseline if self.is_rate else baseline / current

    def against_c(self) -> Gain:
        """Return this gain with its bound and aim from `TARGETS_AGAINST_C`, if any."""
        bound, aim = TARGETS_AGAINST_C.get(self.name, (self.bound, self.aim))
        return replace(self, bound=bound, aim=aim)

    def is_undecided(self, pairs: Sequence[Pair]) -> bool:
        """Return whether the interval of the median has values on both sides of the bound."""
        low, high = median_interval([self.of(*pair) for pair in pairs])
        return self.bound is not None and low < self.bound <= high

    def row(self, current: float, baseline: float) -> Row:
        """Make the row of a figure that needs no rounds, from its value in both trees."""
        return self._row(self.of(current, baseline), current, baseline)

    def median_row(self, pairs: Sequence[Pair]) -> Row:
        """Make the row of the rounds' median gain, with its interval and each side's median."""
        gains = [self.of(*pair) for pair in pairs]
        row = self._row(p50(gains), *map(p50, zip(*pairs, strict=True)))
        row.figures["rounds"] = len(pairs)
        low, high = median_interval(gains)
        if math.isfinite(low):
            row.figures |= {"low": low, "high": high}
            row.text += f" [{low:.2f}-{high:.2f}]"
            row.notes[0] += f"; {len(pairs)} rounds"
        if self.is_undecided(pairs):
            row.undecided.append("gain")
        return row

    def _row(self, gain: float, current: float, baseline: float) -> Row:
        figures = {"gain": gain, "current": current, "baseline": baseline}
        note = f"{self.template.format(current)} against {self.template.format(baseline)}"
        if self.aim is not None:
            figures["aim"] = self.aim
            note += f"; aim {self.aim:g}"
        limits = [] if self.bound is None else [Limit("gain", "", at_least=self.bound)]
        return Row(self.name, self.title, f"{gain:.2f}", figures, limits, [note])
