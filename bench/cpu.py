"""The CPU time and the memory of the working tree, paired with those of another commit."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from statistics import fmean

from msgspec.structs import replace

from bench.deployment import ROOT, BenchmarkError
from bench.gains import Gain
from bench.loads import Load, Sample
from bench.paired import QUICK, Side, Window, mean_cpu_us, measure_pair, shortened
from bench.rows import Limit, Row, failed_row, progress

WINDOW = Window(seconds=3.5, samples=2)
ROUNDS = 3
"""Each round has new processes, because two processes of one commit can differ by a twentieth."""
AGENT = Load(step="agent", steps=300)
PROCESS = "{:,.0f} µs"

LOADS = {
    Gain("pydantic", "CPU of a step with the pydantic order"):
        Load(step="pydantic", runs=60),
    Gain("retry", "CPU of that step with a retry policy"): Load(step="retry", runs=60),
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


def median_round(rounds: Sequence[list[list[Sample]]]) -> list[list[Sample]]:
    """Return the samples of both sides from the round with the median gain."""
    ordered = sorted(rounds, key=lambda pair: mean_cpu_us(pair[1]) / mean_cpu_us(pair[0]))
    return ordered[len(ordered) // 2]


def memory_row(pairs: Mapping[str, Sequence[Sequence[Sample]]]) -> Row:
    """Compare each load's peaks after equal work, although the faster side went on for longer."""
    peaks: dict[str, tuple[float, float]] = {}
    for name, (current, baseline) in pairs.items():
        last = min(len(current), len(baseline)) - 1
        peaks[name] = current[last].peak_mib, baseline[last].peak_mib
    row = MEMORY.row(*map(fmean, zip(*peaks.values(), strict=True)))
    row.figures["lowest"] = min(MEMORY.of(*pair) for pair in peaks.values())
    row.limits.append(Limit("lowest", "each load", at_least=MEMORY_LOAD_FLOOR))
    row.notes.append(", ".join(f"{name} {MEMORY.of(*pair):.2f}" for name, pair in peaks.items()))
    return row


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


def measure(names: Sequence[str], baseline: Path, place: Path, *, quick: bool) -> list[Row]:
    """Measure the named rows. If a process fails, only the rows that need it fail."""
    window = QUICK if quick else WINDOW
    gains = {gain.name: gain for gain in LOADS}
    loads = {name: shortened(load) if quick else load for name, load in LOAD_OF.items()}

    @cache
    def samples(name: str) -> list[list[Sample]]:
        sides = [Side(loads[name], tree) for tree in (ROOT, baseline)]
        rounds = 1 if quick else ROUNDS
        return median_round([measure_pair(sides, place, window) for _ in range(rounds)])

    def row(name: str) -> Row:
        if name == MEMORY.name:
            pairs = {load: samples(load) for load in MEMORY_LOADS}
            return memory_row(pairs)
        if name in GROWTHS:
            load = loads[name.removesuffix("_growth")]
            sides = [Side(load), Side(replace(load, steps=load.steps // 3))]
            return growth_row(name, *map(mean_cpu_us, measure_pair(sides, place, window)))
        return gains[name].row(*map(mean_cpu_us, samples(name)))

    rows: list[Row] = []
    for name in filter(names.__contains__, NAMES):
        with progress(name):
            try:
                rows.append(row(name))
            except BenchmarkError as error:
                rows.append(failed_row(name, str(error)))
    return rows
