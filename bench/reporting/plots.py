"""Draw the plots of docs/performance.md as SVG.

Each plot has an opaque background of its own, so that it is legible on light and dark pages.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from html import escape

from bench.engines.results import EngineResult, Figures, Results
from bench.engines.shapes import AHEAD, BEHIND
from bench.harness.stats import p50
from bench.reporting.summary import Comparison, by_setting
from bench.reporting.tables import duration

WIDTH = 840
ROW_HEIGHT = 42
RATIO_TICKS = (0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100)
INK, MUTED, GRID, TIE = "#1f2328", "#59636e", "#d8dee4", "#eef1f4"
COLOURS = {  # Okabe and Ito's palette, which colour-blind readers can tell apart.
    "fusee": "#d55e00",
    "dbos": "#0072b2",
    "absurd": "#cc79a7",
    "restate": "#009e73",
    "obelisk": "#e69f00",
    "temporal": "#444444",
}


@dataclass(frozen=True)
class LogAxis:
    """Map values onto the pixels from `start` to `end`."""

    low: float
    high: float
    start: float
    end: float

    @classmethod
    def around(cls, values: Sequence[float], start: float, end: float) -> LogAxis:
        """Return an axis that holds the values, with a margin at each end."""
        return cls(min(values) / 1.6, max(values) * 1.6, start, end)

    def __call__(self, value: float) -> float:
        share = math.log(value / self.low) / math.log(self.high / self.low)
        return round(self.start + share * (self.end - self.start), 1)

    @property
    def ticks(self) -> list[float]:
        """The powers of ten on the axis."""
        first, last = math.ceil(math.log10(self.low)), math.floor(math.log10(self.high))
        return [10.0**power for power in range(first, last + 1)]


def _element(name: str, content: str = "", /, **attributes: object) -> str:
    pairs = " ".join(f'{key.replace("_", "-")}="{value}"' for key, value in attributes.items())
    return f"<{name} {pairs}>{content}</{name}>" if content else f"<{name} {pairs}/>"


def _text(x: float, y: float, text: str, anchor: str = "start", **style: object) -> str:
    style = {"fill": INK, **style}
    return _element("text", escape(text), x=f"{x:g}", y=f"{y:g}", text_anchor=anchor, **style)


def _line(points: Sequence[tuple[float, float]], stroke: str, **style: object) -> str:
    path = " ".join(f"{x:g},{y:g}" for x, y in points)
    return _element("polyline", points=path, fill="none", stroke=stroke, **style)


def _dot(x: float, y: float, colour: str, radius: float, *, is_hollow: bool = False) -> str:
    fill = "#ffffff" if is_hollow else colour
    return _element("circle", cx=x, cy=y, r=radius, fill=fill, stroke=colour, stroke_width=2)


def _time_tick(us: float) -> str:
    return f"{us / 1e6:g} s" if us >= 1e6 else f"{us / 1e3:g} ms" if us >= 1e3 else f"{us:g} µs"


def _document(title: str, subtitle: str, height: int, parts: Sequence[str]) -> str:
    card = _element(
        "rect", x=0.5, y=0.5, width=WIDTH - 1, height=height - 1, rx=8, fill="#ffffff", stroke=GRID
    )
    body = [
        f"<title>{escape(title)}</title>",
        card,
        _text(24, 34, title, font_size=18, font_weight="bold"),
        _text(24, 56, subtitle, fill=MUTED),
        *parts,
    ]
    svg = _element(
        "svg", "\n".join(["", *body, ""]), xmlns="http://www.w3.org/2000/svg", role="img",
        width=WIDTH, height=height, viewBox=f"0 0 {WIDTH} {height}", font_size=14,
        font_family="Helvetica, Arial, sans-serif",
    )  # fmt: skip
    return svg + "\n"


def _family(engine: EngineResult) -> str:
    return engine.name.partition("-")[0]


def _measured(results: Results) -> list[tuple[EngineResult, Figures]]:
    return [(engine, engine.figures) for engine in results.engines if engine.figures]


def _chain_p50s_us(figures: Figures) -> tuple[float, float]:
    order, empty = figures.workloads["order"], figures.workloads["empty"]
    return order.chain_p50_us.median, empty.chain_p50_us.median


def comparisons_plot(found: Sequence[Comparison]) -> str:
    """Plot each comparison with Restate as a dot, in one row for each language and mode."""
    rows = {**by_setting(found), "All": found}
    axis = LogAxis.around([0.5, 2, *(one.ratio for one in found)], 200, WIDTH - 220)
    top, bottom = 98, 98 + ROW_HEIGHT * len(rows)
    left, right = axis(BEHIND), axis(AHEAD)
    parts = [
        _element("rect", x=left, y=top, width=f"{right - left:g}", height=bottom - top, fill=TIE),
        _text(left - 8, top - 8, "slower", "end", fill=MUTED),
        _text(axis(1), top - 8, "tie", "middle", fill=MUTED),
        _text(right + 8, top - 8, "faster", fill=MUTED),
        _text(WIDTH - 160, top - 8, "median", "end", fill=MUTED),
        _text(WIDTH - 24, top - 8, "won / tied / lost", "end", fill=MUTED),
    ]
    for tick in (one for one in RATIO_TICKS if axis.low <= one <= axis.high):
        parts.append(_line([(axis(tick), top), (axis(tick), bottom)], INK if tick == 1 else GRID))
        parts.append(_text(axis(tick), bottom + 18, f"{tick:g}", "middle", fill=MUTED))
    for index, (where, alike) in enumerate(rows.items()):
        parts += _comparisons_row(where, alike, axis, top + ROW_HEIGHT * (index + 0.5))
    subtitle = "Each dot is one workload, and the bar is the row's median. Logarithmic scale."
    return _document("Fusee's speed, as a multiple of Restate's", subtitle, bottom + 36, parts)


def _comparisons_row(where: str, alike: Sequence[Comparison], axis: LogAxis, y: float) -> list[str]:
    ratios = sorted(one.ratio for one in alike)
    won, lost = sum(one > AHEAD for one in ratios), sum(one < BEHIND for one in ratios)
    median, weight = p50(ratios), "bold" if where == "All" else "normal"
    counts = f"{won} / {len(ratios) - won - lost} / {lost}"
    # Neighbouring dots are on different lines, so that none hides another.
    dots = [
        _dot(axis(ratio), y + 8 * (index % 3 - 1), COLOURS["fusee"], 2.5)
        for index, ratio in enumerate(ratios)
    ]
    return [
        _text(24, y + 5, where, font_weight=weight),
        *dots,
        _line([(axis(median), y - 15), (axis(median), y + 15)], INK, stroke_width=3),
        _text(WIDTH - 160, y + 5, f"{median:.1f}", "end", font_weight=weight),
        _text(WIDTH - 24, y + 5, counts, "end", font_weight=weight),
    ]


def chain_plot(results: Results) -> str:
    """Plot each engine's p50 for a dependent step in both workloads, beside the disk floor."""
    engines = sorted(_measured(results), key=lambda e: (e[0].nodes, _chain_p50s_us(e[1])))
    floor_us = p50([figures.floor_us.median for _, figures in engines])
    values = [us for _, one in engines for us in _chain_p50s_us(one)]
    axis = LogAxis.around([floor_us, *values], 190, WIDTH - 180)
    order_x, empty_x, top = WIDTH - 104, WIDTH - 24, 98
    marks = [_text(order_x, top - 8, "order", "end", fill=MUTED)]
    marks.append(_text(empty_x, top - 8, "empty", "end", fill=MUTED))
    y, nodes = top - 10, 0
    for engine, figures in engines:
        if engine.nodes != nodes:
            y, nodes = y + 28, engine.nodes
            heading = "1 NODE" if nodes == 1 else f"{nodes} NODES"
            marks.append(_text(24, y + 5, heading, fill=MUTED, font_size=12))
        y += 28
        colour, (order_us, empty_us) = COLOURS[_family(engine)], _chain_p50s_us(figures)
        weight = "bold" if _family(engine) == "fusee" else "normal"
        marks += [
            _text(24, y + 5, engine.title, font_weight=weight),
            _line([(axis(order_us), y), (axis(empty_us), y)], colour, stroke_width=2),
            _dot(axis(empty_us), y, colour, 4, is_hollow=True),
            _dot(axis(order_us), y, colour, 5),
            _text(order_x, y + 5, duration(order_us), "end", font_weight=weight),
            _text(empty_x, y + 5, duration(empty_us), "end", font_weight=weight),
        ]
    bottom = y + 20
    grid = [
        _line([(axis(floor_us), top), (axis(floor_us), bottom)], INK, stroke_dasharray="4 3"),
        _text(axis(floor_us), top - 8, f"one disk write: {duration(floor_us)}", "middle"),
    ]
    for tick in axis.ticks:
        grid.insert(0, _line([(axis(tick), top), (axis(tick), bottom)], GRID))
        grid.append(_text(axis(tick), bottom + 18, _time_tick(tick), "middle", fill=MUTED))
    subtitle = (
        "Median. Filled: with a 1 KB pydantic order. Hollow: an empty step. "
        "Logarithmic scale; further left is faster."
    )
    return _document("Time from one durable step to the next", subtitle, bottom + 36, grid + marks)


def load_plot(results: Results) -> str:
    """Plot open-loop p50 and p99 against the offered load, in two panels."""
    engines = _measured(results)
    loads = [load for _, figures in engines for load in figures.loads]
    top, bottom = 98, 380
    latencies = [us for load in loads for us in (load.p50_us, load.p99_us)]
    y_axis = LogAxis.around(latencies or [1000], bottom, top)
    rates = [load.runs_per_s for load in loads] or [10]
    parts = [_text(72, y_axis(t) + 5, _time_tick(t), "end", fill=MUTED) for t in y_axis.ticks]
    families = [_family(engine) for engine, _ in engines]
    # The second configuration of an engine has a dashed line and hollow dots.
    is_second = [family in families[:index] for index, family in enumerate(families)]
    for percentile, left, right in (("p50", 80, 436), ("p99", 460, WIDTH - 24)):
        x_axis = LogAxis.around(rates, left, right)
        parts += _panel(percentile, x_axis, y_axis)
        for index, (_, figures) in enumerate(engines):
            points = [
                (x_axis(load.runs_per_s), y_axis(getattr(load, f"{percentile}_us")))
                for load in figures.loads
            ]
            parts += _series(points, points, families[index], is_second=is_second[index])
    parts += _legend([engine for engine, _ in engines], bottom + 70)
    subtitle = (
        "From a run's scheduled start to its third empty step. "
        "Each line ends at the highest load that the engine sustained."
    )
    return _document("Latency under rising load", subtitle, bottom + 114, parts)


def _legend(engines: Sequence[EngineResult], top: float) -> list[str]:
    """Return columns of two lines: the configurations of one engine, or two other engines."""
    families = [_family(engine) for engine in engines]
    columns: dict[str, list[EngineResult]] = {}
    for engine, family in zip(engines, families, strict=True):
        columns.setdefault(family if families.count(family) > 1 else "", []).append(engine)
    parts: list[str] = []
    x = 24.0
    for family, members in columns.items():
        for first in range(0, len(members), 2):
            column = members[first : first + 2]
            for row, engine in enumerate(column):
                y, is_second = top + 22 * row, bool(family and row)
                line = [(x, y), (x + 22, y)]
                parts += _series(line, [(x + 11, y)], _family(engine), is_second=is_second)
                parts.append(_text(x + 27, y + 4, engine.title, font_size=13))
            x += 44 + 7 * max(len(engine.title) for engine in column)
    return parts


def _panel(title: str, x_axis: LogAxis, y_axis: LogAxis) -> list[str]:
    left, right, bottom, top = x_axis.start, x_axis.end, y_axis.start, y_axis.end
    parts = [_line([(left, y_axis(tick)), (right, y_axis(tick))], GRID) for tick in y_axis.ticks]
    for tick in x_axis.ticks:
        parts.append(_line([(x_axis(tick), top), (x_axis(tick), bottom)], GRID))
        parts.append(_text(x_axis(tick), bottom + 18, f"{tick:,.0f}", "middle", fill=MUTED))
    return [
        *parts,
        _line([(left, top), (left, bottom), (right, bottom)], MUTED),
        _text(left, top - 10, title, font_weight="bold"),
        _text((left + right) / 2, bottom + 40, "offered runs a second", "middle", fill=MUTED),
    ]


def _series(
    path: Sequence[tuple[float, float]],
    dots: Sequence[tuple[float, float]],
    family: str,
    *,
    is_second: bool,
) -> list[str]:
    colour, dashes = COLOURS[family], "5 3" if is_second else "none"
    return [
        _line(path, colour, stroke_width=2, stroke_dasharray=dashes),
        *(_dot(x, y, colour, 3, is_hollow=is_second) for x, y in dots),
    ]
