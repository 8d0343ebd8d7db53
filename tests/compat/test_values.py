"""Payloads keep more than they did in the release, but a run that it began sees no difference."""

from __future__ import annotations

import subprocess

import pytest

from fusee import Engine
from tests.compat import value_workflows as app
from tests.support.aio import in_loop
from tests.support.release import old_python_environment, python_of


@pytest.fixture
def seen_by_release(tmp_path):
    """Let the release begin a run in `data`, and return the values that arrived in it."""
    environment = old_python_environment(tmp_path / "release")
    command = [python_of(environment), app.__file__, tmp_path / "data"]
    return subprocess.check_output(command, env=environment, text=True, timeout=300).splitlines()


@pytest.mark.real
@in_loop
async def test_a_run_of_the_release_replays_with_the_values_that_it_saw(
    seen_by_release, tmp_path, caplog
):
    async with Engine.open(tmp_path / "data", workflows=[app.values]) as engine:
        run = await app.start(engine)
        replayed = await run.query("seen")
        other = await app.start(engine, nickname="other")
        await run.signal("finish")

        assert replayed == await run.result() == seen_by_release
        assert "refused" in seen_by_release
        assert "Berlin" not in "".join(seen_by_release)
        assert (run.input_differs, other.input_differs) == (False, True)
        assert "came again with another value" not in caplog.text
