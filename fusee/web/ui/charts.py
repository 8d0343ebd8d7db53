"""Compute the bars and the labels of the overview's charts. The template draws them as SVG."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import accumulate, pairwise
from typing import NamedTuple
from urllib.parse import quote_plus

from fusee.engine.reports.page_types import DURATION_BOUNDS_US, Period
from fusee.web.ui.formats import duration, link

HEIGHT_MIN = 6
"""The height of a bar in percent of the highest, below which it would be overlooked."""
DURATION_ROWS_MAX = 6
PERCENTILES = (50, 95, 99)
_BOUNDS = [
    duration(timedelta(microseconds=us)).replace(".00", "").replace(".0", "")
    for us in DURATION_BOUNDS_US
]


class Bar(NamedTuple):
    """The runs of one interval. `height` is in percent of the chart's highest bar."""

    position: int
    runs: int
    height: int
    title: str
    link: str


class Series(NamedTuple):
    """One chart of counts over time. `link` lists all its runs."""

    label: str
    total: int
    highest: int
    link: str
    bars: list[Bar]


class TimeAxis:
    """The intervals that all charts of a page share."""

    def __init__(self, since: datetime, period: Period) -> None:
        self.intervals = period.intervals
        self.step = timedelta(seconds=period.interval_s)
        edges = [since + number * self.step for number in range(period.intervals + 1)]
        pattern = "%H:%M" if edges[-1] - since <= timedelta(days=1) else "%m-%d %H:%M"
        quarters = edges[: -1 : period.intervals // 4]
        self.ticks = [*(edge.strftime(pattern) for edge in quarters), "now"]
        self._titles = [f"{a:%m-%d %H:%M} to {b:%H:%M}" for a, b in pairwise(edges)]
        self._edges = [quote_plus(f"{edge:%Y-%m-%dT%H:%MZ}") for edge in edges]

    def series(self, label: str, counts: Sequence[int], condition: str, field: str) -> Series:
        """Return the chart of the runs that meet a condition, by their time `field`."""
        # A page has up to 1,800 bars, so the parts of their links are encoded only once.
        since, until = (
            link("", query=f"{condition} AND {field} >= "),
            quote_plus(f" AND {field} < "),
        )
        highest, edges = max(counts), self._edges
        bars = [
            Bar(
                position,
                count,
                max(HEIGHT_MIN, round(100 * count / highest)),
                f"{count:,} {label.lower()}, {self._titles[position]}",
                f"{since}{edges[position]}{until}{edges[position + 1]}",
            )
            for position, count in enumerate(counts)
            if count
        ]
        return Series(label, sum(counts), highest, f"{since}{edges[0]}", bars)


class DurationRow(NamedTuple):
    """The runs whose durations are in one range. `width` is in percent of the longest bar."""

    label: str
    runs: int
    width: int


def duration_rows(bins: Sequence[int]) -> list[DurationRow]:
    """Return a histogram from the shortest to the longest duration, joining bins as needed."""
    used = [number for number, count in enumerate(bins) if count]
    if not used:
        return []
    first, end = used[0], used[-1] + 1
    joined = -(-(end - first) // DURATION_ROWS_MAX)
    ranges = list(pairwise((*range(first, end, joined), end)))
    counts = [sum(bins[low:high]) for low, high in ranges]
    return [
        DurationRow(_range(*edges), count, count and max(2, round(100 * count / max(counts))))
        for edges, count in zip(ranges, counts, strict=True)
    ]


def percentiles(bins: Sequence[int]) -> list[tuple[int, str]]:
    """Return each percentile of some durations, as the bound of the bin that it lies in."""
    sums = list(accumulate(bins))
    found: list[tuple[int, str]] = []
    for percent in PERCENTILES:
        number = next(n for n, below in enumerate(sums) if 100 * below >= percent * sums[-1])
        found.append((percent, _range(0 if number < len(_BOUNDS) else number, number + 1)))
    return found


def _range(low: int, high: int) -> str:
    """Name the durations of the bins from `low` to before `high`."""
    if high > len(_BOUNDS):
        return f"{_BOUNDS[low - 1]} or more"
    return f"{_BOUNDS[low - 1]} – {_BOUNDS[high - 1]}" if low else f"under {_BOUNDS[high - 1]}"
