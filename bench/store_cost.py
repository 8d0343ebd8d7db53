"""What the run store costs a busy engine: the load of `many`, with a store and without one."""

from __future__ import annotations

import asyncio
from pathlib import Path
from time import perf_counter, process_time

from bench.many import STEPS, WORKFLOWS, count_up, run_all
from bench.rows import Limit, Row
from bench.stats import p50, spread
from bench.watch import take_store_away
from fusee import Engine

ROUNDS, ROUNDS_QUICK = 15, 2
BLOCK_STEPS = WORKFLOWS * STEPS


async def _block(engine: Engine, name: str) -> tuple[float, float]:
    """Return wall clock and CPU in seconds until all runs have ended, and a store has them."""
    begun, cpu = perf_counter(), process_time()
    await run_all(engine, name)
    life = engine.life
    if life.filing is not None:
        applied = asyncio.get_running_loop().create_future()
        life.filing.store.when_applied(life.core.log.committed_op, applied.set_result)
        failure = await applied
        assert failure is None, failure
    return perf_counter() - begun, process_time() - cpu


async def _measure(place: Path, rounds: int) -> list[Row]:
    shares: list[float] = []
    cpu_us: list[float] = []
    rates: list[float] = []
    async with (
        Engine.open(place / "with", workflows=[count_up]) as stored,
        Engine.open(place / "without", workflows=[count_up]) as bare,
    ):
        take_store_away(bare)
        for engine in (stored, bare):
            await _block(engine, "warm-up")
        for number in range(rounds):
            order = (stored, bare) if number % 2 else (bare, stored)
            took = {engine: await _block(engine, f"round-{number}") for engine in order}
            (stored_s, stored_cpu_s), (bare_s, bare_cpu_s) = took[stored], took[bare]
            shares.append(100 * (1 - bare_s / stored_s))
            cpu_us.append((stored_cpu_s - bare_cpu_s) / BLOCK_STEPS * 1e6)
            rates.append(BLOCK_STEPS / stored_s)
        assert stored.life.core.table.index.last_number == (rounds + 1) * WORKFLOWS
    return [
        Row(
            "store_cost",
            "throughput that the run store costs, %",
            spread(shares),
            {"percent": p50(shares), "cpu_us_a_step": p50(cpu_us), "steps_a_second": p50(rates)},
            [
                Limit("percent", "cost", at_most=15, unit="%"),
                Limit("steps_a_second", "load", at_least=60_000, unit="steps/s"),
            ],
            [f"{p50(cpu_us):.1f} µs of CPU a step, at {p50(rates):,.0f} steps/s: all that it does"],
        )
    ]


def measure(place: Path, *, quick: bool) -> list[Row]:
    """One row."""
    return asyncio.run(_measure(place, ROUNDS_QUICK if quick else ROUNDS))
