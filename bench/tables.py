"""Format results as Markdown tables, for the terminal and for docs/performance.md."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import zip_longest

from bench.engines.results import EngineResult, Results, Spread
from bench.rows import Row


def significant(value: float) -> str:
    """Format a number with three significant digits and no exponent."""
    rounded = float(f"{value:.3g}")
    return f"{rounded:,.{2 if rounded < 10 else 1 if rounded < 100 else 0}f}"


def duration(us: float) -> str:
    """Format microseconds in µs or ms."""
    return f"{us:.0f} µs" if us < 999.5 else f"{significant(us / 1000)} ms"


def markdown(heads: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Return a table with aligned columns. Short rows are filled with empty cells."""
    widths = [max(map(len, column)) for column in zip_longest(heads, *rows, fillvalue="")]

    def line(cells: Sequence[str]) -> str:
        padded = [*cells, *[""] * (len(widths) - len(cells))]
        return "| " + " | ".join(map(str.ljust, padded, widths)) + " |"

    return "\n".join(map(line, [heads, ["-" * width for width in widths], *rows]))


def _with_range(spread: Spread, show: Callable[[float], str]) -> str:
    if len(spread.trials) == 1:
        return show(spread.median)
    return f"{show(spread.median)} ({show(min(spread.trials))} to {show(max(spread.trials))})"


def chain_table(results: Results) -> str:
    """Return the cost of a dependent step, with the disk floor and the flushes as a check."""

    def cells(engine: EngineResult) -> list[str]:
        if (figures := engine.figures) is None:
            return [engine.status]
        pairs = zip(figures.chain_p50_us.trials, figures.floor_us.trials, strict=True)
        flushes = figures.flushes_per_step.median
        return [
            _with_range(figures.chain_p50_us, duration),
            duration(figures.chain_p99_us),
            duration(figures.floor_us.median),
            f"{Spread([step / floor for step, floor in pairs]).median:.1f}",
            f"{flushes:.1f}" if flushes else "none seen",
        ]

    heads = ["engine", "step p50", "step p99", "disk floor", "p50 / floor", "flushes a step"]
    return markdown(heads, [[engine.title, *cells(engine)] for engine in results.engines])


def throughput_table(results: Results) -> str:
    """Return the throughput, and the CPU and memory that it took."""

    def cells(engine: EngineResult) -> list[str]:
        if (figures := engine.figures) is None:
            return [engine.status]
        return [
            _with_range(figures.steps_per_s, significant),
            f"{figures.runs_at_once.median:.0f}",
            duration(figures.cpu_us_per_step.median),
            f"{figures.memory_mib.median:,.0f} MiB",
        ]

    heads = ["engine", "steps/s", "runs at once", "CPU a step", "memory"]
    return markdown(heads, [[engine.title, *cells(engine)] for engine in results.engines])


def load_table(results: Results) -> str:
    """Return open-loop p50 and p99 at each power of ten, and at the highest sustained load."""
    rates = (10, 100, 1000)

    def cells(engine: EngineResult) -> list[str]:
        if engine.figures is None:
            return [engine.status]
        shown = {
            load.runs_per_s: f"{duration(load.p50_us)} / {duration(load.p99_us)}"
            for load in engine.figures.loads
        }
        highest = f"{max(shown):,} runs/s: {shown[max(shown)]}" if shown else "none"
        return [*(shown.get(rate, "overloaded") for rate in rates), highest]

    heads = ["engine", *(f"{rate:,} runs/s" for rate in rates), "highest sustained load"]
    return markdown(heads, [[engine.title, *cells(engine)] for engine in results.engines])


def settings_table(results: Results) -> str:
    """Return each engine's durability and versions, and how many of its trials gave figures."""

    def cells(engine: EngineResult) -> list[str]:
        done = len(engine.figures.floor_us.trials) if engine.figures else 0
        trials = f"{done} of {done + len(engine.problems)}"
        packages = ", ".join(f"`{pin}`" for pin in engine.packages) or "this repository"
        return [engine.durability, packages, "missing" if engine.status == "missing" else trials]

    heads = ["engine", "a step is durable in", "packages", "trials"]
    return markdown(heads, [[engine.title, *cells(engine)] for engine in results.engines])


def engine_tables(results: Results) -> str:
    """Return everything that `python -m bench.engines` prints at its end."""
    problems = [
        f"{engine.name} ({engine.status}): {problem.splitlines()[0]}"
        for engine in results.engines
        for problem in engine.problems
    ]
    parts = [
        f"A chain of dependent steps\n{chain_table(results)}",
        f"Throughput\n{throughput_table(results)}",
        f"Open-loop latency, p50 / p99\n{load_table(results)}",
        "\n".join(problems),
    ]
    return "\n\n".join(filter(None, parts))


def bounds_table(rows: Sequence[Row]) -> str:
    """Return rows of `python -m bench` with their bounds and verdicts."""
    heads = ["measure", "figure", "bound", "verdict", "detail"]
    cells = [
        [row.measure, row.text, "; ".join(map(str, row.limits)), row.verdict, "; ".join(row.notes)]
        for row in rows
    ]
    return markdown(heads, cells)
