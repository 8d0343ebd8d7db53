"""An old run keeps the asyncio of the Python that started it, and new runs have one behaviour."""

from __future__ import annotations

import json
from typing import Any

import pytest

from tests.compat.asyncio_corners import WORKFLOWS
from tests.compat.record_fixture import FIXTURES
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.prefixes import crash_at_every_point

NEW_RESULTS = {
    "timeout_meets_error": "escalated",
    "completes_later": ["item", "main"],
    "takes_first_page": ["closed", "went on"],
    "sleeps_for_ever": "TimeoutError",
}


@pytest.mark.parametrize("python", ["3.11", "3.13"])
@pytest.mark.parametrize("code", WORKFLOWS, ids=lambda code: code.name)
@in_loop
async def test_a_run_of_the_release_ends_as_it_did_from_every_point(code: Any, python: str) -> None:
    recorded = json.loads((FIXTURES / f"asyncio-{python}.json").read_text())[code.name]
    log = [list(map(bytes.fromhex, ticket)) for ticket in recorded["log"]]

    for length in range(1, len(log) + 1):
        async with opened(code, log=log[:length]) as world:
            assert await world.finish(world.engine.get(code, "run").result()) == recorded["result"]


@pytest.mark.parametrize("code", WORKFLOWS, ids=lambda code: code.name)
@in_loop
async def test_a_new_run_ends_alike_on_every_python(code: Any) -> None:
    async def drive(engine: Any) -> Any:
        return await (await engine.options(request_id="r").start(code, "run")).result()

    story = await crash_at_every_point([code], drive)

    assert story.result == NEW_RESULTS[code.name]
