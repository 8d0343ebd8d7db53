"""Agent runs that a release left open replay on today's code and frameworks, and finish."""

import json
import tarfile

import pytest

import fusee
from tests.agents.journals import shop
from tests.agents.journals.record import FIXTURES, application
from tests.support.aio import in_loop


@pytest.mark.slow
@pytest.mark.parametrize(
    "fixture", sorted(FIXTURES.iterdir()), ids=lambda path: path.name.split(".")[0]
)
@in_loop
async def test_each_open_run_ends_like_the_uninterrupted_one(fixture, tmp_path):
    app = application(fixture.name.split("-")[0])
    with tarfile.open(fixture) as archive:
        archive.extractall(tmp_path, filter="data")
    recorded = json.loads((tmp_path / "recorded.json").read_text())
    shop.approvals.update(recorded["approvals"])

    outcomes, steps = {}, {}
    with shop.serve_model(first_number=100_000):  # A model never repeats a recorded call ID.
        async with fusee.Engine.open(tmp_path / "data", workflows=[app.converse]) as engine:
            for workflow_id in recorded["outcomes"]:
                run = engine.get(app.converse, workflow_id)
                await shop.advance(engine, run)
                outcomes[workflow_id] = await shop.outcome(run)
                whole = engine.get(app.converse, workflow_id.partition("-at-")[0])
                steps[workflow_id] = await step_names(run), await step_names(whole)

    assert outcomes == recorded["outcomes"]
    assert {name: both for name, both in steps.items() if both[0] != both[1]} == {}


async def step_names(run):
    return sorted(entry.name for entry in await run.journal() if entry.kind == "step")
