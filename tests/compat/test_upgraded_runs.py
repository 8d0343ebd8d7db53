"""Runs of the first release that the next release has mistreated go on correctly."""

from __future__ import annotations

from functools import partial

import pytest

from fusee import Backlogged, Engine
from tests.compat import upgraded_runs as app
from tests.compat.stored import unpack
from tests.support.aio import in_loop, until

FIRST_UPDATE = 2
"""The position of the update that was sent. Its step follows, and then the first repetition."""


@pytest.fixture
def directory(tmp_path):
    unpack("upgraded-runs", tmp_path)
    app.calls.clear()
    return tmp_path


async def update_when_there_is_room(run, update_id):
    """The repetitions count as updates in flight until their steps have failed."""
    update = partial(run.update, "refund", 5, update_id=update_id)
    return await until(update, lambda _: True, every_s=0.01, retry_on=Backlogged)


@in_loop
async def test_the_repetitions_of_an_update_call_no_more_steps(directory, caplog):
    async with Engine.open(directory, workflows=app.WORKFLOWS) as engine:
        run = engine.get(app.order, "order")
        await run.signal("done")
        refunded = await run.result()
        updates = [entry for entry in await run.journal() if entry.kind == "update"]

    assert len(updates) >= app.BEGUN
    assert refunded == 5 * app.FINISHED
    assert app.calls == ["notify 5"]  # The update that was sent goes on to its end.
    assert "order/1 has repetitions of update 'refund' at position 2" in caplog.text
    assert "[repeated-update]" in caplog.text


@in_loop
async def test_a_new_update_with_the_value_of_the_repeated_one_runs_once(directory):
    for _ in range(2):
        async with Engine.open(directory, workflows=app.WORKFLOWS) as engine:
            run = engine.get(app.order, "order")
            assert await update_when_there_is_room(run, "refund-2") == 5

    assert sorted(app.calls) == ["notify 5", "notify 5", "refund 5"]


@in_loop
async def test_a_reset_to_the_first_repetition_keeps_only_the_update_that_was_sent(directory):
    async with Engine.open(directory, workflows=[]) as engine:
        await engine.get(app.order, "order").reset(to=FIRST_UPDATE + 2, repeat_effects=True)
    async with Engine.open(directory, workflows=app.WORKFLOWS) as engine:
        run = engine.get(app.order, "order")
        await run.signal("done")

        assert await run.result() == 5
        assert [entry.kind for entry in await run.journal()].count("update") == 1
    assert app.calls == ["notify 5"]


@in_loop
async def test_a_run_that_was_refused_a_child_keeps_that_refusal_and_gets_its_next_child(directory):
    async with Engine.open(directory, workflows=[app.parent, app.child]) as engine:
        await engine.get(app.parent, "parent").signal("third")
        await until(lambda: "child" in app.calls)
    async with Engine.open(directory, workflows=[app.parent, app.child]) as engine:
        run = engine.get(app.parent, "parent")
        await run.signal("done")

        assert await run.result() == ["refused", "refused", "child"]
    assert "hand_out" not in app.calls
