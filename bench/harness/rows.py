"""The rows of a report: measured figures, their limits and the resulting verdict.

A limit on a figure that is missing or not a number counts as missed, so a measurement that did not
happen never passes.
"""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Generator
from contextlib import contextmanager
from typing import Literal

from msgspec import Struct, field

Verdict = Literal["reached", "NOT REACHED", "undecided", "DISTURBED", "reported", "FAILED"]

UNREST = "raw_unrest"
"""The figure that shows a disturbed floor: the median of the raw writes over their fastest."""
UNREST_MAX = 2.0
NO_WORSE, NOISE = "no worse:", 0.1
EXIT_UNDECIDED = 3
"""Exit code 2 means that nothing could be measured."""


class Limit(Struct, frozen=True):
    """A bound on one figure; `label` and `unit` are for people."""

    figure: str
    label: str
    at_most: float | None = None
    at_least: float | None = None
    unit: str = ""

    def holds(self, figures: dict[str, float]) -> bool:
        value = figures.get(self.figure, math.nan)
        if not math.isfinite(value):
            return False
        if self.at_most is not None and value > self.at_most:
            return False
        return self.at_least is None or value >= self.at_least

    def __str__(self) -> str:
        low, high = self.at_least, self.at_most
        if low is not None and high is not None:
            bound = f"{low:,g} to {high:,g}"
        elif high is not None:
            bound = f"<= {high:,g}"
        else:
            bound = f">= {low:,g}"
        return " ".join(part for part in (self.label, bound, self.unit) if part)


def no_worse(figure: str, accepted: float, unit: str = "", *, is_rate: bool = False) -> Limit:
    """Return the limit of a reported figure: its accepted value, with room for noise."""
    if is_rate:
        return Limit(figure, NO_WORSE, at_least=round(accepted * (1 - NOISE), 2), unit=unit)
    return Limit(figure, NO_WORSE, at_most=round(accepted * (1 + NOISE), 2), unit=unit)


class Row(Struct):
    """One line of the table."""

    name: str
    measure: str
    text: str
    figures: dict[str, float] = field(default_factory=dict)
    limits: list[Limit] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    """What a reader needs beside the figure; printed below it."""
    problem: str = ""
    """Why there is no figure: the measurement itself broke."""
    undecided: list[str] = field(default_factory=list)
    """The figures whose confidence interval has values on both sides of their bound."""

    @property
    def missed(self) -> list[Limit]:
        decided = (limit for limit in self.limits if limit.figure not in self.undecided)
        return [limit for limit in decided if not limit.holds(self.figures)]

    @property
    def verdict(self) -> Verdict:
        if self.problem:
            return "FAILED"
        if not self.limits:
            return "reported"
        if self.figures.get(UNREST, 1.0) > UNREST_MAX:
            # The floor itself waited for a CPU: a ratio to it can pass, and means nothing.
            return "DISTURBED"
        if self.missed:
            return "NOT REACHED"
        if self.undecided:
            return "undecided"
        return "reported" if any(limit.label == NO_WORSE for limit in self.limits) else "reached"


def failed_row(name: str, problem: str) -> Row:
    """The row of a measurement that broke."""
    return Row(name, name, "-", problem=problem)


@contextmanager
def progress(name: str) -> Generator[None]:
    """Tell standard error what is being measured, and then how long that took."""
    began_s = time.monotonic()
    print(f"{name} ...", end=" ", file=sys.stderr, flush=True)
    yield
    print(f"{time.monotonic() - began_s:.1f} s", file=sys.stderr, flush=True)


def checked(row: Row) -> Row:
    """The row, or a failed one if a figure is no number: JSON could not carry that."""
    empty = [name for name, value in row.figures.items() if not math.isfinite(value)]
    return failed_row(row.name, f"no samples for {', '.join(empty)}") if empty else row


def exit_code(rows: list[Row]) -> int:
    """Return 1 if a row missed, failed or was disturbed, and otherwise 3 if one is undecided."""
    verdicts = {row.verdict for row in rows} - {"reached", "reported"}
    return EXIT_UNDECIDED if verdicts == {"undecided"} else int(bool(verdicts))


def table(rows: list[Row]) -> str:
    """The rows as people read them."""
    cells = [(row.measure, row.text, "; ".join(map(str, row.limits)) or "reported") for row in rows]
    heads = ("measure", "figure", "must reach")
    widths = [max(len(line[n]) for line in [heads, *cells]) for n in range(3)]
    # One long bound must not push the verdicts off the screen: it goes below instead.
    widths[2] = min(widths[2], 32)

    def line(parts: tuple[str, str, str], verdict: str) -> str:
        padded = (part.ljust(width) for part, width in zip(parts, widths, strict=True))
        return "  ".join([*padded, verdict]).rstrip()

    lines = [line(heads, "verdict"), line(("-" * widths[0], "-" * widths[1], "-" * widths[2]), "")]
    for row, (measure, text, must) in zip(rows, cells, strict=True):
        fits = len(must) <= widths[2]
        lines.append(line((measure, text, must if fits else "all of what is below"), row.verdict))
        if not fits:
            lines += [f"    must: {limit}" for limit in row.limits]
        lines += [f"    missed: {limit}" for limit in row.missed if len(row.limits) > 1]
        lines += [f"    {note}" for note in row.notes]
        lines += [f"    {text}" for text in row.problem.splitlines()]
    return "\n".join(lines)
