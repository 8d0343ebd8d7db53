"""Check that the cost of a page does not grow with a run or the store, and that steps stay cheap.

    python -m bench.web_ui [--quick]

Every figure is CPU time of the whole process, which has the engine, the UI and an HTTP client. The
exit code is 1 if a bound is missed. `--quick` uses a tenth of the sizes.
"""

from __future__ import annotations

import asyncio
import http.client
import statistics
import sys
import tempfile
import time
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from bench import filled
from fusee import Context, Engine, WorkflowFinished, workflow

OPERATIONS, RUNS = 100_000, 1_000_000
PAGE_BOUND, STEP_BOUND = 2.0, 1.05
SAMPLES = 15
POLL_S = 2.0
"""The interval at which an open page updates itself."""
UPDATES = 5


async def add_one(number: int) -> int:
    return number + 1


@workflow
async def chain(ctx: Context, steps: int) -> None:
    for number in range(steps):
        await ctx.step(add_one, number)


@asynccontextmanager
async def served(directory: Path | str):
    """Yield an engine, and a function that fetches a page and returns the CPU time in ms."""
    async with Engine.open(directory, workflows=[chain, *filled.WORKFLOWS]) as engine:
        port = int(engine.frontend.serve_ui(("127.0.0.1", 0)).rpartition(":")[2])

        def get(path: str) -> float:
            connection = http.client.HTTPConnection("127.0.0.1", port)
            before_s = time.process_time()
            connection.request("GET", path)
            response = connection.getresponse()
            body = response.read()
            connection.close()
            assert response.status == 200, body
            return (time.process_time() - before_s) * 1000

        yield engine, lambda path: asyncio.to_thread(get, path)


async def page_cost(directory: Path, paths: list[str]) -> tuple[float, float]:
    """Return the cost of the first page in a new engine, and the median of further ones."""
    async with served(directory) as (_, get):
        await get("/limits")
        first = await get(paths[0])
        return first, statistics.median([await get(path) for path in paths * SAMPLES])


async def run_page_cost(directory: Path, operations: int) -> tuple[float, float]:
    async with Engine.open(directory, workflows=[chain]) as engine:
        await engine.run(chain, "a", operations)
    positions = (operations // 2, 1, operations + 1)
    return await page_cost(directory, [f"/run?id=a&from={first}" for first in positions])


def list_cost(directory: Path, runs: int) -> tuple[float, float]:
    filled.fill(directory, runs // 2, runs // 2)
    return asyncio.run(page_cost(directory, ["/"]))


async def step_ratio() -> float:
    """Return the CPU of steps and of the updates of two open pages, over that of the steps alone.

    One run keeps a core busy, in memory, where a step is cheapest. It is paused for each update, so
    that the two costs can be told apart.
    """
    async with served(":memory:") as (engine, get):
        table, ratios = engine.runtime.core.table, []
        for number in range(UPDATES):
            before_s = time.process_time()
            run = await engine.start(chain, f"watched-{number}", OPERATIONS)
            while time.process_time() - before_s < POLL_S and table.open_count:  # noqa: ASYNC110
                await asyncio.sleep(0.05)
            with suppress(WorkflowFinished):
                await run.pause()
            await engine.count("")  # This waits for the store, whose work belongs to the steps.
            steps_ms = (time.process_time() - before_s) * 1000
            pages_ms = await get(f"/run?id={run.id}") + await get("/")
            ratios.append((steps_ms + pages_ms) / steps_ms)
            with suppress(WorkflowFinished):
                await run.terminate()
        return statistics.median(ratios)


def verdict(what: str, ratio: float, bound: float) -> bool:
    print(f"{what}: {ratio:.2f} (at most {bound}){'' if ratio <= bound else '  MISSED'}")
    return ratio <= bound


def compare(what: str, size: int, cost_of) -> bool:
    (small_first, small), (large_first, large) = cost_of(size // 100), cost_of(size)
    print(f"{size // 100:,} {what}: {small:.1f} ms a page, the first {small_first:.0f} ms")
    print(f"{size:,} {what}: {large:.1f} ms a page, the first {large_first:.0f} ms")
    return verdict(f"a page with 100 times the {what}", large / small, PAGE_BOUND)


def main(scale: int) -> int:
    with tempfile.TemporaryDirectory() as name:
        root = Path(name)
        held = [
            compare(
                "operations",
                OPERATIONS // scale,
                lambda size: asyncio.run(run_page_cost(root / f"run-{size}", size)),
            ),
            compare("runs", RUNS // scale, lambda size: list_cost(root / f"list-{size}", size)),
            verdict("a step with open pages", asyncio.run(step_ratio()), STEP_BOUND),
        ]
    return 0 if all(held) else 1


if __name__ == "__main__":
    sys.exit(main(10 if "--quick" in sys.argv else 1))
