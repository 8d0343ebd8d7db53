"""Each run of a chain of abandoned children costs the same, however long the chain is (CH-9)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, NamedTuple

import pytest

from fusee import Context, Engine, workflow
from fusee.base.limits import TREE_RUNS_MAX
from tests.support.call_counts import counted_calls
from tests.support.virtual_time import run_in_virtual_time
from tests.support.waiting import until
from tests.support.web_token import authorization

if TYPE_CHECKING:
    from pathlib import Path

httpx = pytest.importorskip("httpx")
FIRST = 100_000
"""All numbers of a chain have the same length."""
MEASURED = 100
BACKGROUND = ("disk/", "host/", "log/", "projection/", "search/", "store/", "wal/")
"""The scrubber and the flushes of the run store work at their own pace, whatever the runs do."""


@workflow
async def task(ctx: Context, number: int, pauses: list[int]) -> None:
    if number in pauses:
        await ctx.wait_for("go")
    if number <= max(pauses):
        abandoning = ctx.options(close_policy="abandon")
        await abandoning.child(task, f"t-{number + 1}", number + 1, pauses).started()


class Cost(NamedTuple):
    calls_of_runs: int
    stored_bytes: int
    calls_of_page: int
    page_bytes: int


async def reach(engine: Engine, number: int) -> None:
    """Wait until the chain has started a run, and the run store has that."""
    table = engine.runtime.core.table
    await until(lambda: table.last_ordinal(f"t-{number}"), every_s=1)
    await asyncio.sleep(3)


async def cost_from(engine: Engine, number: int) -> Cost:
    """Let the chain go on from one pause to the next, and open the page of a run in between."""
    await reach(engine, number)
    with counted_calls() as of_runs:
        await engine.get(task, f"t-{number}").signal("go")
        await reach(engine, number + MEASURED)
    middle = f"t-{number + MEASURED // 2}"
    stored = engine.runtime.core.table.latest(middle).journal
    await engine.get(task, f"t-{number + MEASURED}").signal("go")
    await reach(engine, number + MEASURED + 1)

    transport = httpx.ASGITransport(engine.ui)
    async with httpx.AsyncClient(
        transport=transport, base_url="http://localhost", headers=authorization()
    ) as client:
        await client.get("/run", params={"id": middle})  # It compiles the templates.
        with counted_calls() as of_page:
            page = await client.get("/run", params={"id": middle})
    assert f"t-{number + MEASURED // 2 + 1}" in page.text, page.text
    calls = sum(count for name, count in of_runs.own.items() if not name.startswith(BACKGROUND))
    return Cost(calls, len(stored), of_page.own.total(), len(page.content))


@pytest.mark.parametrize("length", [1_000, pytest.param(10_000, marks=pytest.mark.slow)])
def test_the_last_runs_of_a_chain_cost_as_much_as_the_first(length: int, tmp_path: Path) -> None:
    early, late = FIRST + 10, FIRST + length - MEASURED

    async def measure(engine: Engine) -> tuple[Cost, Cost]:
        pauses = [early, early + MEASURED, late, late + MEASURED]
        await engine.start(task, f"t-{FIRST}", FIRST, pauses)
        costs = await cost_from(engine, early), await cost_from(engine, late)
        tree = await engine.tree(f"t-{FIRST}")
        assert (len(tree.branches), tree.is_cut) == (TREE_RUNS_MAX, True)
        assert len((await engine.tree(f"t-{FIRST + length}")).branches) == 3
        assert not list(engine.runtime.core.table.in_memory())
        return costs

    first, last = run_in_virtual_time(measure, tmp_path, task)

    assert last._asdict() == pytest.approx(first._asdict(), rel=0.02)
