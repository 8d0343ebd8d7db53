"""The gains of the working tree over another commit, and their bounds and aims.

A gain is the other commit's cost over the working tree's, so more than 1 is better.
"""

from __future__ import annotations

from dataclasses import dataclass

from bench.rows import Limit, Row

BASELINES = ("dbf1cead", "dc66346a")
"""The releases that have been the baseline. Only gains over one of them are published."""
REFERENCE = BASELINES[-1]
"""The default baseline, which is the previous release."""
CPU_FLOOR, ELAPSED_FLOOR = 0.97, 0.9
"""The usual bounds: a loss of 3 %, and that loss plus the noise of a row that varies more."""


@dataclass(frozen=True)
class Gain:
    """What a row compares, and what it must reach."""

    name: str
    title: str
    bound: float | None = CPU_FLOOR
    """The least gain, or None if the gain is only reported."""
    template: str = "{:,.1f} µs"
    """Formats a side's figure with its unit."""
    is_rate: bool = False
    """Whether a larger figure is better."""
    aim: float | None = None

    def of(self, current: float, baseline: float) -> float:
        """Return the gain that two figures show."""
        return current / baseline if self.is_rate else baseline / current

    def row(self, current: float, baseline: float) -> Row:
        """Make the row from the figures of the working tree and of the other commit."""
        gain = self.of(current, baseline)
        figures = {"gain": gain, "current": current, "baseline": baseline}
        note = f"{self.template.format(current)} against {self.template.format(baseline)}"
        if self.aim is not None:
            figures["aim"] = self.aim
            note += f"; aim {self.aim:g}"
        limits = [] if self.bound is None else [Limit("gain", "", at_least=self.bound)]
        return Row(self.name, self.title, f"{gain:.2f}", figures, limits, [note])
