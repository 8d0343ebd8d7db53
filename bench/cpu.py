"""The CPU time and the memory of the working tree, paired with those of another commit."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache, partial
from statistics import fmean

from msgspec.structs import replace

from bench.harness.deployment import BenchmarkError
from bench.harness.gains import Gain, Pair
from bench.harness.loads import Load, Sample
from bench.harness.paired import QUICK, Side, Window, mean_cpu_us, measure_pair, shortened
from bench.harness.rounds import Plan, Series, take_rounds
from bench.harness.rows import Limit, Row, failed_row, progress
from bench.harness.stats import p50

WINDOW = Window(seconds=2.5, samples=2)
MINUTES = 6.5
AGENT = Load(step="agent", steps=300)
PROCESS = "{:,.0f} µs"

LOADS = {
    Gain("pydantic", "CPU of a step with the pydantic order"):
        Load(step="pydantic", runs=60),
    Gain("order_tuned_gc", "CPU of a suspending step with the order, advised collector setting"):
        Load(step="order", runs=200, has_advised_gc=True),
    Gain("retry", "CPU of a step with the order and a retry policy"):
        Load(step="retry", runs=60),
    Gain("shipment", "CPU of a step with another pydantic model"):
        Load(step="shipment", runs=40),
    Gain("dataclass", "CPU of a step with the dataclass"):
        Load(step="dataclass", runs=150),
    Gain("dict", "CPU of a step with the dict"): Load(step="dict", runs=200),
    Gain("agent", "CPU of a turn of the agent's loop"): AGENT,
    Gain("agent_replay", "CPU of a turn of its replay"): replace(AGENT, kind="replay"),
    Gain("empty", "CPU of an empty step"): Load(runs=1000),
    Gain("one_step_run", "CPU of a run of one step"): Load(runs=2000, steps=1),
    Gain("suspends", "CPU of a step that suspends"): Load(step="suspends", runs=500),
    Gain("thread", "CPU of a step in a thread"): Load(step="thread", runs=500),
    Gain("replay", "CPU of a step in a replay of 10,000"): Load("replay", steps=10_000),
    Gain("server", "a server's CPU for a step"): Load("server", runs=200, steps=50),
    Gain("first_result", "CPU from process start to a first result", template=PROCESS):
        Load("first_result"),
    Gain("runs_list", "CPU of `fusee runs list`", template=PROCESS): Load("runs_list", runs=20),
}  # fmt: skip
LOAD_OF = {gain.name: load for gain, load in LOADS.items()}

GROWTHS = {"agent_growth": "the agent's loop", "agent_replay_growth": "its replay"}
"""Rows that pair the working tree's load with the same load at a third of its length."""

MEMORY = Gain("memory", "peak memory, mean of six loads", 0.98, "{:.1f} MiB")
MEMORY_LOADS = ("empty", "one_step_run", "pydantic", "dict", "agent", "replay")
MEMORY_LOAD_FLOOR = 0.95

NAMES = (*LOAD_OF, *GROWTHS, MEMORY.name)


def peaks_mib(current: Sequence[Sample], baseline: Sequence[Sample]) -> Pair:
    """Return both sides' peaks after equal work, although the faster side went on for longer."""
    last = min(len(current), len(baseline)) - 1
    return current[last].peak_mib, baseline[last].peak_mib


def add_memory_loads(row: Row, peaks: Mapping[str, Sequence[Pair]]) -> None:
    """Bound each load's median gain as well, because the mean of the loads could hide a loss."""
    gains = {name: p50([MEMORY.of(*pair) for pair in pairs]) for name, pairs in peaks.items()}
    row.figures["lowest"] = min(gains.values())
    row.limits.append(Limit("lowest", "each load", at_least=MEMORY_LOAD_FLOOR))
    row.notes.append(", ".join(f"{name} {gain:.2f}" for name, gain in gains.items()))


def growth_row(name: str, long_us: float, short_us: float) -> Row:
    """Compare the mean turn of a long loop with that of a short one."""
    growth = long_us / short_us
    return Row(
        name,
        f"{GROWTHS[name]}: a turn of 300 / a turn of 100",
        f"{growth:.2f}",
        {"growth": growth, "long_us": long_us, "short_us": short_us},
        notes=["not a gain: the aim is 1, which is linear in the turns, and 3 is quadratic"],
    )


def measure(names: Sequence[str], plan: Plan) -> list[Row]:
    """Measure the named rows. If a process fails, only the rows that need it fail."""
    window = QUICK if plan.is_quick else WINDOW
    loads = {name: shortened(load) if plan.is_quick else load for name, load in LOAD_OF.items()}
    peaks: dict[str, list[Pair]] = {name: [] for name in MEMORY_LOADS}

    @cache
    def samples(name: str, _round: int) -> list[list[Sample]]:
        """Start new processes, because two processes of one commit can differ by a twentieth."""
        theirs = Side(replace(loads[name], has_advised_gc=False), plan.baseline)
        return measure_pair([Side(loads[name]), theirs], plan.place, window)

    def cpu_round(gain: Gain, number: int, _wanted: list[Gain]) -> dict[Gain, Pair]:
        current, baseline = map(mean_cpu_us, samples(gain.name, number))
        return {gain: (current, baseline)}

    def memory_round(number: int, _wanted: list[Gain]) -> dict[Gain, Pair]:
        for name, pairs in peaks.items():
            pairs.append(peaks_mib(*samples(name, number)))
        current, baseline = map(fmean, zip(*(pairs[-1] for pairs in peaks.values()), strict=True))
        return {MEMORY: (current, baseline)}

    gains = [plan.gain(gain) for gain in LOADS if gain.name in names]
    series = [Series(gain.name, [gain], partial(cpu_round, gain)) for gain in gains]
    if MEMORY.name in names:
        series.append(Series(MEMORY.name, [MEMORY], memory_round))
    rows = take_rounds(series, plan, MINUTES)
    if MEMORY.name in names and not rows[-1].problem:
        add_memory_loads(rows[-1], peaks)
    for name in filter(names.__contains__, GROWTHS):
        load = loads[name.removesuffix("_growth")]
        sides = [Side(load), Side(replace(load, steps=load.steps // 3))]
        with progress(name):
            try:
                long_us, short_us = map(mean_cpu_us, measure_pair(sides, plan.place, window))
                rows.append(growth_row(name, long_us, short_us))
            except BenchmarkError as error:
                rows.append(failed_row(name, str(error)))
    return rows
