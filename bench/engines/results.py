"""Combine the trials of each engine into the figures that are saved and published."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Literal

from msgspec import Struct, field

from bench.engines.catalog import Contender
from bench.engines.trial import Samples, Workload
from bench.harness.stats import p50, p99


@dataclass
class Trial:
    """A trial's samples, and the state of the machine around it."""

    samples: Samples
    floor_us: float
    """The median raw durable write, just before and just after the trial."""
    foreign_cpu: float
    """The share of all CPUs that other programs used."""


class Spread(Struct):
    """One figure of each trial."""

    trials: list[float]

    @property
    def median(self) -> float:
        return p50(self.trials)


class Load(Struct):
    """Open-loop latency at one offered load, over the runs of all trials."""

    runs_per_s: int
    runs: int
    p50_us: float
    p99_us: float


class StepFigures(Struct):
    """What was measured of one engine with one workload."""

    chain_p50_us: Spread
    chain_p99_us: float
    """Over the steps of all trials: one trial of a slow engine has too few for a percentile."""
    chain_steps: int
    flushes_per_step: Spread
    steps_per_s: Spread
    runs_at_once: Spread
    cpu_us_per_step: Spread
    memory_mib: Spread


class Figures(Struct):
    """What was measured of one engine."""

    workloads: dict[Workload, StepFigures]
    floor_us: Spread
    foreign_cpu: Spread
    loads: list[Load]
    """The loads that the engine sustained in every trial."""
    settings: dict[str, str]


class EngineResult(Struct):
    """One engine's entry in the results."""

    name: str
    title: str
    durability: str
    nodes: int
    packages: list[str]
    status: Literal["measured", "missing", "failed"]
    figures: Figures | None = None
    problems: list[str] = field(default_factory=list[str])
    """Why the engine is missing, or why each trial without a result has none."""

    @property
    def is_fusee(self) -> bool:
        return self.name.startswith("fusee-")

    @property
    def loads(self) -> dict[int, Load]:
        """The loads that the engine sustained, by their runs a second."""
        return {load.runs_per_s: load for load in self.figures.loads} if self.figures else {}


class Results(Struct):
    """The document that `--json` writes."""

    machine: dict[str, Any]
    engines: list[EngineResult]


def combine(trials: Sequence[Trial]) -> Figures:
    """Return the figures of one or more trials."""
    samples = [trial.samples for trial in trials]
    loads: list[Load] = []
    for rate in samples[0].latencies_us:
        if all(rate in one.latencies_us for one in samples):
            pooled = [latency for one in samples for latency in one.latencies_us[rate]]
            loads.append(Load(rate, len(pooled), round(p50(pooled), 1), round(p99(pooled), 1)))
    return Figures(
        workloads={workload: _step_figures(samples, workload) for workload in samples[0].chains},
        floor_us=_spread([trial.floor_us for trial in trials]),
        foreign_cpu=_spread([trial.foreign_cpu for trial in trials]),
        loads=loads,
        settings=samples[-1].settings,
    )


def _step_figures(samples: Sequence[Samples], workload: Workload) -> StepFigures:
    chains = [one.chains[workload] for one in samples]
    throughputs = [one.throughputs[workload] for one in samples]
    gaps_us = [gap for chain in chains for gap in chain.gaps_us]
    return StepFigures(
        chain_p50_us=_spread([p50(chain.gaps_us) for chain in chains]),
        chain_p99_us=round(p99(gaps_us), 1),
        chain_steps=len(gaps_us),
        flushes_per_step=_spread([chain.flushes_per_step for chain in chains]),
        steps_per_s=_spread([one.steps_per_s for one in throughputs]),
        runs_at_once=_spread([one.runs_at_once for one in throughputs]),
        cpu_us_per_step=_spread([one.cpu_us_per_step for one in throughputs]),
        memory_mib=_spread([one.memory_mib for one in throughputs]),
    )


def _spread(values: list[float]) -> Spread:
    return Spread([round(value, 2) for value in values])


def engine_result(
    contender: Contender, trials: Sequence[Trial], problems: Sequence[str], *, is_missing: bool
) -> EngineResult:
    """Return an engine's entry. It has figures if any of its trials succeeded."""
    return EngineResult(
        contender.name,
        contender.title,
        contender.durability,
        contender.nodes,
        [pin for component in contender.components for pin in component.pins],
        "missing" if is_missing else "measured" if trials else "failed",
        combine(trials) if trials else None,
        list(problems),
    )
