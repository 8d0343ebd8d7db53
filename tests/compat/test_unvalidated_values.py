"""Values that 0.3.0 stored without running their validators open, and their runs replay."""

from __future__ import annotations

import pytest

from fusee import Engine
from fusee.testing import Replayer
from tests.compat import unvalidated_values as app
from tests.compat.stored import unpack
from tests.support.aio import in_loop
from tests.support.waiting import until


@pytest.fixture
def directory(tmp_path):
    return unpack("programs/unvalidated-values", tmp_path) / "data"


async def finish(run):
    await run.signal("go")
    info = await until(run.describe, lambda info: info.held or info.closed_at, every_s=0.01)
    return info.held_text or await run.result()


@in_loop
async def check_runs_finish(directory):
    async with Engine.open(directory, workflows=app.WORKFLOWS) as engine:
        runs = {way: engine.get(app.carries, way) for way in app.RESULTS}
        await runs["signal"].signal(app.put, app.FULL)  # No release delivers the invalid one.

        assert await runs["update"].update(app.empty, None, update_id="once") == app.EMPTIED
        assert await engine.get(app.returns, "returns").result() == app.EMPTIED
        assert {way: await finish(run) for way, run in runs.items()} == app.RESULTS


@pytest.mark.real
def test_the_runs_of_the_release_replay_and_finish(directory):
    replays = Replayer(app.WORKFLOWS).replay_dir(directory)

    assert (replays.same, replays.different) == (len(app.RESULTS) + 4, {})
    check_runs_finish(directory)
