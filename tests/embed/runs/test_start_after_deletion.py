"""A deleted run's request, and `reuse="reject"`, start no further run (ID-5)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from fusee import AlreadyFinished, Context, Engine, RunNotFound, workflow
from fusee.engine.projection.retention import GONE_REQUESTS_MAX
from fusee.testing import Simulator
from tests.support.aio import in_loop

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.since_level(9, "a deleted run's request is remembered")


@workflow(retention="1h")
async def checkout(ctx: Context) -> int:
    return ctx.info.ordinal


async def expect_refusals(engine: Any) -> None:
    """Require what holds once run 1 of "o", which the request "click-1" has started, is gone."""
    for options in (
        {"request_id": "click-1"},
        {"request_id": "click-1", "reuse": "allow"},
        {"request_id": "click-1", "debounce": "1s"},
        {"reuse": "reject"},
    ):
        with pytest.raises(AlreadyFinished, match="its retention was over") as refused:
            await engine.options(**options).start(checkout, "o")
        assert refused.value.run.ordinal == 1
        with pytest.raises(RunNotFound):
            await refused.value.run.result()


def test_a_repeated_start_is_refused_after_the_retention() -> None:
    async def scenario(sim: Any) -> None:
        await sim.engine.options(request_id="click-1").run(checkout, "o")
        await sim.advance("3h")

        await expect_refusals(sim.engine)
        assert await sim.engine.options(request_id="click-2").run(checkout, "o") == 2
        await sim.advance("3h")
        with pytest.raises(AlreadyFinished, match="this request has started run o/1"):
            await sim.engine.options(request_id="click-1").start(checkout, "o")

    Simulator([checkout]).run(scenario)


@pytest.mark.parametrize("is_stored", [False, True], ids=["in memory", "stored"])
@in_loop
async def test_a_repeated_start_is_refused_after_a_deletion(
    tmp_path: Path, is_stored: bool
) -> None:
    if is_stored:
        async with Engine.open(tmp_path, workflows=[checkout]) as engine:
            await engine.options(request_id="click-1").run(checkout, "o")
    async with Engine.open(tmp_path, workflows=[checkout]) as engine:
        if not is_stored:
            await engine.options(request_id="click-1").run(checkout, "o")

        await engine.delete("o")

        await expect_refusals(engine)
    async with Engine.open(tmp_path, workflows=[checkout]) as engine:
        await expect_refusals(engine)
        assert await engine.run(checkout, "o") == 2


@in_loop
async def test_an_id_remembers_a_bounded_number_of_requests(tmp_path: Path) -> None:
    async with Engine.open(tmp_path, workflows=[checkout]) as engine:
        for number in range(1, GONE_REQUESTS_MAX + 2):
            await engine.options(request_id=f"click-{number}").run(checkout, "o")
            await engine.delete("o")

    async with Engine.open(tmp_path, workflows=[checkout]) as engine:
        with pytest.raises(AlreadyFinished, match="run o/2,"):
            await engine.options(request_id="click-2").start(checkout, "o")
        await engine.options(request_id="click-1").run(checkout, "o")
