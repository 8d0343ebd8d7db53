"""The bytes that the run store writes and keeps for the order, against those of another commit.

As a program, this module is one side: `python -m bench.store_bytes DIRECTORY WAVES WAVE_RUNS`.
"""

from __future__ import annotations

import asyncio
import ctypes
import json
import sys
import tempfile
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import fusee
from bench.harness.deployment import ROOT, BenchmarkError, ChildProcess, check_source
from bench.harness.gains import Gain, Pair
from bench.harness.loads import chain
from bench.harness.payloads import ORDER_LINES
from bench.harness.rounds import Plan, Series, take_rounds
from bench.harness.rows import Row, failed_row, progress
from bench.preload import preloading

NAME = "store_bytes"
WAVES, WAVE_RUNS, STEPS = 20, 100, 10
_BYTES = "{:,.0f} B a step"
WRITTEN = Gain("store_written", "bytes that the store writes for the order", template=_BYTES)
KEPT = Gain("store_kept", "bytes that the store keeps for the order", template=_BYTES)
MINUTES = 1.0


async def run_waves(directory: Path, waves: int, wave_runs: int) -> None:
    """Execute the runs and close the engine, which moves all pages to the store's main file."""
    async with fusee.Engine.open(directory, workflows=[chain]) as engine:
        for wave in range(waves):
            ids = (f"{wave:04}-{number:04}" for number in range(wave_runs))
            await asyncio.gather(
                *(engine.run(chain, one, "pydantic", STEPS, ORDER_LINES) for one in ids)
            )
        await engine.count("id = 'none'")  # The run store must catch up to answer.


def bytes_per_step(tree: Path, place: Path, waves: int, wave_runs: int = WAVE_RUNS) -> list[float]:
    """Return what a tree's store writes and keeps."""
    variables = preloading("store_writes", place)
    with tempfile.TemporaryDirectory(dir=place) as name:
        data, log = Path(name, "data"), Path(name, "engine.log")
        arguments = ["-m", "bench.store_bytes", str(data), str(waves), str(wave_runs)]
        with closing(ChildProcess(tree, arguments, log, variables=variables)) as process:
            source, written = process.receive()
        kept = sum(path.stat().st_size for path in data.glob("runs.db*"))
    check_source(source, tree)
    if not 0 < kept <= written:
        raise BenchmarkError(f"the store has {kept} bytes, but {written} were counted as written")
    return [total / (waves * wave_runs * STEPS) for total in (written, kept)]


def measure(names: Sequence[str], plan: Plan) -> list[Row]:
    """Return both rows if they are selected."""
    if NAME not in names:
        return []
    trees, waves = (ROOT, plan.baseline), 1 if plan.is_quick else WAVES

    def written(_number: int, _wanted: list[Gain]) -> dict[Gain, Pair]:
        current, baseline = (bytes_per_step(tree, plan.place, waves)[0] for tree in trees)
        return {WRITTEN: (current, baseline)}

    # How often a page is written again depends on the timing of the transactions.
    rows = take_rounds([Series(WRITTEN.name, [WRITTEN], written)], plan, MINUTES)
    # A run that spans two transactions compresses less, and timing decides how many runs of a wave
    # do. With one run at a time, each transaction divides at most one, so this needs no rounds.
    with progress(KEPT.name):
        try:
            kept = [bytes_per_step(tree, plan.place, waves * WAVE_RUNS, 1)[1] for tree in trees]
        except BenchmarkError as error:
            return [*rows, failed_row(KEPT.name, str(error))]
    return [*rows, KEPT.row(*kept)]


if __name__ == "__main__":
    asyncio.run(run_waves(Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3])))
    counter = ctypes.c_longlong.in_dll(ctypes.CDLL(None), "store_written_bytes")
    print(json.dumps([str(Path(fusee.__file__).parents[1]), counter.value]), flush=True)
