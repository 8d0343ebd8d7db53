"""The gains of the working tree over another commit, and their bounds and aims.

A gain is the other commit's cost over the working tree's, so more than 1 is better.
"""

from __future__ import annotations

from dataclasses import dataclass

from bench.rows import Limit, Row

REFERENCE = "37b37ff3"
"""The commit for which the bounds and aims are stated."""
CPU_FLOOR, ELAPSED_FLOOR = 0.97, 0.9
"""The bounds against any other commit: no loss beyond what the method can resolve."""


@dataclass(frozen=True)
class Gain:
    """What a row compares, and what it must reach."""

    name: str
    title: str
    bound: float | None
    """The least gain over the reference commit, or None if the gain is only reported."""
    aim: float | None = None
    template: str = "{:,.1f} µs"
    """Formats a side's figure with its unit."""
    floor: float = CPU_FLOOR
    """The least gain over any other commit."""
    is_rate: bool = False
    """Whether a larger figure is better."""

    def of(self, current: float, baseline: float) -> float:
        """Return the gain that two figures show."""
        return current / baseline if self.is_rate else baseline / current

    def row(self, current: float, baseline: float, *, is_reference: bool) -> Row:
        """Make the row from the figures of the working tree and of the other commit."""
        gain = self.of(current, baseline)
        figures = {"gain": gain, "current": current, "baseline": baseline}
        note = f"{self.template.format(current)} against {self.template.format(baseline)}"
        if is_reference and self.aim is not None:
            figures["aim"] = self.aim
            note += f"; aim {self.aim:g}"
        bound = self.bound if is_reference else self.floor
        limits = [] if self.bound is None else [Limit("gain", "", at_least=bound)]
        return Row(self.name, self.title, f"{gain:.2f}", figures, limits, [note])
