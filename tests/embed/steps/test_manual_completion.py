"""An operation has the outcome that the journal records, and no other."""

from __future__ import annotations

import pytest

import fusee
from fusee import Context
from fusee.testing import Simulator


@pytest.mark.parametrize("method", ["set_result", "set_exception"])
def test_code_cannot_complete_an_operation_and_gets_its_real_outcome(method: str) -> None:
    @fusee.workflow
    async def impatient(ctx: Context) -> str:
        wait = ctx.wait_for("news", timeout="1h", default="none")
        try:
            getattr(wait, method)(KeyError())
        except RuntimeError as error:
            return f"{await wait}: {error}"
        await ctx.sleep("2h")
        return "completed"

    async def scenario(sim: Simulator) -> str:
        return await (await sim.engine.start(impatient, "a")).result()

    said = Simulator([impatient], seed=1).run(scenario)
    assert said.startswith("none: ")
    assert "cannot be completed by hand" in said
