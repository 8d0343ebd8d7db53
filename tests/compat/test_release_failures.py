"""A failure that the release recorded replays as it did there, and a new run gets the new form."""

from __future__ import annotations

import json

from fusee import Engine
from tests.compat import failing_workflow as app
from tests.compat.stored import printed_by
from tests.support.aio import in_loop


@in_loop
async def test_a_run_of_the_release_takes_the_branches_that_it_took(tmp_path):
    printed = printed_by("failures", tmp_path)
    async with Engine.open(tmp_path / "data", workflows=[app.branches]) as engine:
        runs = [engine.get(app.branches, "run"), await engine.start(app.branches, "new")]
        for run in runs:
            await run.signal(app.proceed)
        old, new = [await run.result(timeout="60s") for run in runs]

    assert old == [*json.loads(printed), "StepFailed"]
    assert old == [
        "StepFailed",
        "StepFailed",
        "str <Reason.FUNDS: 'funds'>",
        "str Detail(missing=3)",
        "str <Response [404]>",
        "str [KeyError('k')]",
        "str http://ann:secret@shop/",
        "StepFailed",
    ]
    assert new == [
        "own class",
        "own class",
        "Reason Reason.FUNDS",
        "Detail Detail(missing=3)",
        "Snapshot <Response [404]>",
        "list [KeyError('k')]",
        "str http://***@shop/",
        "own class",
    ]
