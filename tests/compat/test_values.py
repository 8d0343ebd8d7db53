"""Payloads keep more than they did in the release, but a run that it began sees no difference."""

from __future__ import annotations

import pytest

from fusee import Engine
from tests.compat import value_workflows as app
from tests.compat.stored import printed_by
from tests.support.aio import in_loop


@pytest.fixture
def seen_by_release(tmp_path):
    return printed_by("values", tmp_path).splitlines()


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
