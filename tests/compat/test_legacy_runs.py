"""A run of the release keeps the refusals and the blind spots that decided its branches."""

from __future__ import annotations

import subprocess

import pytest

from fusee import Engine
from tests.compat import legacy_workflows as app
from tests.support.aio import in_loop
from tests.support.release import old_python_environment, python_of

RESUME = f"import asyncio, sys, {app.__name__} as app; asyncio.run(app.resume(sys.argv[1]))"


@pytest.fixture
def seen_by_release(tmp_path):
    """Let the release begin a run as a script, resume it as a module, and say what it saw."""
    environment = old_python_environment(tmp_path / "release")
    printed = [
        subprocess.check_output(
            [python_of(environment), *program, tmp_path / "data"],
            env=environment,
            text=True,
            timeout=300,
        )
        for program in ([app.__file__], ["-c", RESUME])
    ]
    return printed[-1].splitlines()


@pytest.mark.real
@pytest.mark.slow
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
