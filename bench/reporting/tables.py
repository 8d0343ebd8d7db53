"""Format results as Markdown tables, for the terminal and for the pages of `bench.report`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import zip_longest

from bench.engines.results import EngineResult, Results, Spread, StepFigures
from bench.engines.trial import Workload
from bench.harness.rows import Row

WORKLOADS: dict[Workload, str] = {"order": "with the order", "empty": "with empty steps"}
NOT_MEASURED = "not measured"
HEADLINE_RATE = 100
"""The load of the README's p99, in runs a second. Several other engines sustain it."""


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


def chain_table(results: Results, workload: Workload) -> str:
    """Return the cost of a dependent step, with the disk floor and the flushes as a check."""

    def cells(engine: EngineResult) -> list[str]:
        if engine.figures is None:
            return [engine.status]
        figures, floor_us = engine.figures.workloads[workload], engine.figures.floor_us
        pairs = zip(figures.chain_p50_us.trials, floor_us.trials, strict=True)
        flushes = figures.flushes_per_step.median
        return [
            _with_range(figures.chain_p50_us, duration),
            duration(figures.chain_p99_us),
            duration(floor_us.median),
            f"{Spread([step / floor for step, floor in pairs]).median:.1f}",
            f"{flushes:.1f}" if flushes else "none seen",
        ]

    heads = ["engine", "step p50", "step p99", "disk floor", "p50 / floor", "flushes per step"]
    return markdown(heads, [[engine.title, *cells(engine)] for engine in results.engines])


def throughput_table(results: Results, workload: Workload) -> str:
    """Return the throughput, and the CPU and memory that it took."""

    def cells(engine: EngineResult) -> list[str]:
        if engine.figures is None:
            return [engine.status]
        figures = engine.figures.workloads[workload]
        return [
            _with_range(figures.steps_per_s, significant),
            f"{figures.runs_at_once.median:.0f}",
            duration(figures.cpu_us_per_step.median),
            f"{figures.memory_mib.median:,.0f} MiB",
        ]

    heads = ["engine", "steps/s", "runs at once", "CPU per step", "memory"]
    return markdown(heads, [[engine.title, *cells(engine)] for engine in results.engines])


def process_capacity_table(results: Results) -> str:
    """Return what one process carries, which follows from its CPU time for a concurrent step."""
    cells = [
        [title, duration(cpu_us), *(significant(1e6 / (cpu_us + own)) for own in (0, 1000))]
        for engine in results.engines
        if engine.is_fusee and engine.nodes == 1 and engine.figures
        for workload, title in WORKLOADS.items()
        for cpu_us in [engine.figures.workloads[workload].cpu_us_per_step.median]
    ]
    return markdown(
        ["concurrent runs", "CPU per step", "steps/s", "steps/s if your code adds 1 ms"], cells
    )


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


def headline_table(results: Results, *more: Sequence[str]) -> str:
    """Return Fusee beside the best other engine with as many nodes, chosen for each column."""

    def latency(figures: StepFigures) -> tuple[float, str]:
        return figures.chain_p50_us.median, duration(figures.chain_p50_us.median)

    def rate(figures: StepFigures) -> tuple[float, str]:
        return -figures.steps_per_s.median, significant(figures.steps_per_s.median)

    def best(engines: list[EngineResult]) -> list[tuple[str, str]]:
        """Return the best figure of each column, and its engine."""
        steps = [
            min((*rank(e.figures.workloads[name]), e.title) for e in engines if e.figures)[1:]
            for name in WORKLOADS
            for rank in (latency, rate)
        ]
        tails = [
            (load.p99_us, f"{duration(load.p50_us)} / {duration(load.p99_us)}", engine.title)
            for engine in engines
            if (load := engine.loads.get(HEADLINE_RATE))
        ]
        return [*steps, min(tails)[1:] if tails else ("overloaded", "all")]

    rows: list[list[str]] = []
    for nodes, where in ((1, "one node"), (3, "three nodes")):
        alike = [engine for engine in results.engines if engine.figures and engine.nodes == nodes]
        ours = [engine for engine in alike if engine.is_fusee]
        if ours:
            rows.append(
                [f"**Fusee** in Python, {where}", *(f"**{text}**" for text, _ in best(ours))]
            )
        if others := [engine for engine in alike if engine not in ours]:
            cells = [f"{text} ({title.partition(',')[0]})" for text, title in best(others)]
            rows.append([f"the best other engine, {where}", *cells])
    heads = ["", "a step with the order", "such steps/s", "an empty step", "empty steps/s"]
    heads.append(f"a run at {HEADLINE_RATE} runs/s, p50 / p99")
    return markdown(heads, [*rows, *more])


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
        *(f"A chain {title}\n{chain_table(results, name)}" for name, title in WORKLOADS.items()),
        *(
            f"Throughput {title}\n{throughput_table(results, name)}"
            for name, title in WORKLOADS.items()
        ),
        f"Open-loop latency with empty steps, p50 / p99\n{load_table(results)}",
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


def _figures(rows: Sequence[Row]) -> dict[str, dict[str, float]]:
    """Return the figures of the rows that were measured, by name."""
    return {row.name: row.figures for row in rows if not row.problem}


def _cost(figures: dict[str, float] | None) -> str:
    if figures is None:
        return NOT_MEASURED
    return f"{duration(figures['cpu_us'])} ({figures['empty_steps']:.1f})"


def step_kinds_table(rows: Sequence[Row]) -> str:
    """Return the CPU time of each kind of step without a payload."""
    kinds = {
        "step_empty": "an async step that returns at once: the *empty step*",
        "step_suspends": "an async step that suspends once",
        "step_thread": "a sync step, which runs in a thread",
        "step_one_step_run": "a whole run of one empty step",
    }
    found = _figures(rows)
    return markdown(["step", "CPU"], [[kind, _cost(found.get(n))] for n, kind in kinds.items()])


def payloads_table(rows: Sequence[Row]) -> str:
    """Return the CPU time of a step by the type and the size of its value."""
    kinds = {"dict": "a dict", "dataclass": "a dataclass", "pydantic": "a pydantic model"}
    found, sizes_kb = _figures(rows), (1, 10, 100)
    cells = [
        [f"the order as {title}", *(_cost(found.get(f"step_{kind}_{kb}kb")) for kb in sizes_kb)]
        for kind, title in kinds.items()
    ]
    cells.append(["a pydantic model with more kinds of fields", _cost(found.get("step_shipment"))])
    return markdown(["argument and result", *(f"{kb} KB" for kb in sizes_kb)], cells)


def advice_table(rows: Sequence[Row]) -> str:
    """Return how many times as fast each change makes a step."""
    changes = {"python": "an optimized Python", "gc": "fewer collections", "uvloop": "uvloop"}
    loads = {
        "empty": "CPU of an empty step",
        "pydantic": "CPU of a step with the order",
        "thread_chain": "CPU of a sync step in a chain",
    }
    found = _figures(rows)

    def gain(name: str) -> str:
        return f"{found[name]['gain']:.2f}" if name in found else NOT_MEASURED

    cells = [
        [title, *(gain(f"advice_{change}_{load}") for load in loads)]
        for change, title in changes.items()
        if any(name.startswith(f"advice_{change}_") for name in found)
    ]
    return markdown(["gain with", *loads.values()], cells)


def tasks_table(rows: Sequence[Row]) -> str:
    """Return the rate of tasks on Fusee and on Celery, their wait and their CPU time."""

    def cells(row: Row) -> list[str]:
        wait = " / ".join(duration(row.figures[name]) for name in ("p50_us", "p99_us"))
        text = row.text + (" (on a busy machine)" if row.verdict == "DISTURBED" else "")
        return [row.measure.partition(": ")[2], text, wait, duration(row.figures["cpu_us"])]

    heads = ["engine", "tasks/s", "enqueue to start, p50 / p99", "CPU per task"]
    return markdown(heads, [cells(row) for row in rows if "per_s" in row.figures])


def without_tasks(rows: Sequence[Row]) -> list[Row]:
    """Return the rows that `tasks_table` does not show."""
    shown = {row.name for row in rows if "per_s" in row.figures}
    return [row for row in rows if row.name.removesuffix("_wait") not in shown]


def capacity_table(rows: Sequence[Row]) -> str:
    """Return what one core of a server carries, which follows from its CPU time for a step."""
    found = _figures(rows)

    def cells(figures: dict[str, float] | None) -> list[str]:
        if figures is None:
            return [NOT_MEASURED]
        server_us, worker_us = figures["server_us"], figures["worker_us"]
        workers = [f"{(work_us + worker_us) / server_us:.1f}" for work_us in (0, 1000)]
        return [duration(server_us), duration(worker_us), significant(1e6 / server_us), *workers]

    heads = [
        "steps in a run", "server's CPU per step", "worker's CPU per step",
        "steps/s per server core", "workers served, with empty steps",
        "workers served, with steps of 1 ms",
    ]  # fmt: skip
    return markdown(heads, [[str(n), *cells(found.get(f"server_cpu_{n}"))] for n in (10, 100)])
