"""A run of the release keeps the refusals and the blind spots that decided its branches."""

from __future__ import annotations

import pytest

from fusee import Engine
from tests.compat import legacy_workflows as app
from tests.compat.stored import printed_by
from tests.support.aio import in_loop


@pytest.fixture
def seen_by_release(tmp_path):
    return printed_by("refusals", tmp_path).splitlines()


@in_loop
async def test_a_run_of_the_release_takes_the_same_branches_live_and_on_replay(
    seen_by_release, tmp_path
):
    async with Engine.open(tmp_path / "data", workflows=[app.corners]) as engine:
        run = engine.get(app.corners, "run")
        await run.signal("review", app.Review(approved=True))
        await app.waiting_for(run, "finish")
    async with Engine.open(tmp_path / "data", workflows=[app.corners]) as engine:
        run = engine.get(app.corners, "run")
        await run.signal("finish")
        seen = await run.result(timeout="120s")

    refusals = ["EncodeError"] * 7
    assert seen_by_release == [*refusals, "TypeError", "no wait", "timeout", "StepFailed"]
    # The release reads an object that is sent by name as its defaults. Each attempt gets a copy.
    assert seen == [*seen_by_release, "False", "2"]
