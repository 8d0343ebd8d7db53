"""More spellings of durations are accepted than in the release, but not in a run that it began."""

from __future__ import annotations

import pytest

from fusee import Engine
from tests.compat import duration_workflows as app
from tests.compat.stored import printed_by
from tests.support.aio import in_loop


@pytest.fixture
def seen_by_release(tmp_path):
    return printed_by("durations", tmp_path).splitlines()


@in_loop
async def test_a_run_of_the_release_replays_with_the_errors_that_it_caught(
    seen_by_release, tmp_path
):
    async with Engine.open(tmp_path / "data", workflows=[app.reminders]) as engine:
        run = engine.get(app.reminders, "reminders")
        replayed = await run.query("seen")
        await run.signal("finish")

        assert replayed == await run.result() == seen_by_release
        assert seen_by_release[0].startswith("'10 min' is not a duration")
        assert seen_by_release[-1] == "accepted"


@in_loop
async def test_a_new_run_takes_every_spelling_that_is_not_ambiguous():
    seen = await app.start(":memory:")

    assert {line.split()[0] for line in seen} == {"accepted", "'10M'", "'1y'"}
