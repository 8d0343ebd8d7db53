"""Check that the cost of a page does not grow with a run or the store, and that steps stay cheap.

    python -m bench.features.web_ui [--quick]

Every figure is CPU time of the whole process, which has the engine, the UI and an HTTP client. The
exit code is 1 if a bound is missed. `--quick` uses a tenth of the sizes, except for the smaller
store: with fewer runs, most bars of the charts would be empty.
"""

from __future__ import annotations

import asyncio
import http.client
import statistics
import sys
import tempfile
import time
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path

from bench.features import day_of_runs
from bench.harness.rows import Limit, Row, exit_code, table
from fusee import Context, Engine, WorkflowFinished, workflow
from fusee.io.host.user_token import read_token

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
    async with Engine.open(directory, workflows=[chain, *day_of_runs.WORKFLOWS]) as engine:
        port = int(engine.frontend.serve_ui(("127.0.0.1", 0)).rpartition(":")[2])
        headers = {"Authorization": f"Bearer {read_token()}"}

        def get(path: str) -> float:
            connection = http.client.HTTPConnection("127.0.0.1", port)
            before_s = time.process_time()
            connection.request("GET", path, headers=headers)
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


def store_page_cost(place: Path, path: str, runs: int) -> tuple[float, float]:
    """Return the cost of a page over a day's history of so many runs."""
    directory = place / f"runs-{runs}"
    if not directory.exists():
        day_of_runs.fill(directory, runs)
    return asyncio.run(page_cost(directory, [path]))


async def step_ratio() -> float:
    """Return the CPU of steps and of the updates of two open pages, over that of the steps alone.

    One run keeps a core busy, in memory, where a step is cheapest. It is paused for each update, so
    that the two costs can be told apart.
    """
    async with served(":memory:") as (engine, get):
        runs, ratios = engine.runtime.core.table, []
        for number in range(UPDATES):
            before_s = time.process_time()
            run = await engine.start(chain, f"watched-{number}", OPERATIONS)
            while time.process_time() - before_s < POLL_S and runs.open_count:  # noqa: ASYNC110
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


def page_row(key: str, page: str, what: str, few: int, many: int, cost_of) -> Row:
    """Compare the cost of a page at two sizes."""
    (small_first, small), (large_first, large) = cost_of(few), cost_of(many)
    return Row(
        f"web_ui_{key}",
        f"Web UI: CPU of {page} with {few:,} {what}, and with {many:,}",
        f"{small:.1f} ms, {large:.1f} ms; the first time {small_first:,.0f} ms, "
        f"{large_first:,.0f} ms",
        {"ratio": large / small},
        [Limit("ratio", "ratio", at_most=PAGE_BOUND)],
    )


def measure(place: Path, *, quick: bool) -> list[Row]:
    """Return the cost of each page, and of steps beside open pages."""
    scale = 10 if quick else 1
    pages = [
        page_row(
            "operations",
            "a run's page",
            "operations",
            OPERATIONS // 100 // scale,
            OPERATIONS // scale,
            lambda size: asyncio.run(run_page_cost(place / f"run-{size}", size)),
        ),
        *(
            page_row(
                key, page, "runs", RUNS // 100, RUNS // scale, partial(store_page_cost, place, path)
            )
            for key, page, path in (
                ("runs", "the list", "/"),
                ("overview", "the overview", "/overview"),
            )
        ),
    ]
    ratio = asyncio.run(step_ratio())
    what = "Web UI: CPU of steps with two open pages, relative to steps alone"
    limits = [Limit("ratio", "", at_most=STEP_BOUND)]
    return [*pages, Row("web_ui_steps", what, f"{ratio:.2f}", {"ratio": ratio}, limits)]


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        rows = measure(Path(name), quick="--quick" in sys.argv)
    print(table(rows))
    sys.exit(exit_code(rows))
