"""Check that Fusee's open-loop p99 is below every other engine's, at each sustained load."""

from __future__ import annotations

from bench.engines.results import EngineResult, Results
from bench.harness.rows import Limit, Row

RUNS_MIN = 300
"""With fewer runs at a load, its p99 is too close to the slowest run to count."""
LIMITS = (Limit("ratio", "", at_most=0.99), Limit("runs", "runs", at_least=RUNS_MIN))


def p99_rows(results: Results) -> list[Row]:
    """Return a row for each of Fusee's modes and each load that another engine sustained."""
    others = [engine for engine in results.engines if not engine.is_fusee]
    rates = sorted({rate for engine in others for rate in engine.loads})
    return [
        _row(ours, [engine for engine in others if rate in engine.loads], rate)
        for ours in results.engines
        if ours.is_fusee
        for rate in rates
    ]


def _row(ours: EngineResult, others: list[EngineResult], rate: int) -> Row:
    def p99_ms(engine: EngineResult) -> float:
        return engine.loads[rate].p99_us / 1000

    name, title = f"{ours.name}_{rate}", f"{ours.title}: p99 at {rate:,} runs/s / the best other"
    if rate not in ours.loads:
        return Row(name, title, "not sustained", limits=list(LIMITS))
    best = min(others, key=p99_ms)
    ratio = p99_ms(ours) / p99_ms(best)
    runs = min(engine.loads[rate].runs for engine in (ours, best))
    notes = [
        f"{p99_ms(ours):.1f} ms against {p99_ms(best):.1f} ms ({best.title}) in {runs:,} runs;"
        " aim 0.33"
    ]
    alike = [p99_ms(engine) for engine in others if engine.nodes == ours.nodes]
    if alike and best.nodes != ours.nodes:
        notes.append(f"{p99_ms(ours) / min(alike):.2f} of the best with as many nodes")
    return Row(name, title, f"{ratio:.2f}", {"ratio": ratio, "runs": runs}, list(LIMITS), notes)
