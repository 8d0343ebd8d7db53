"""A run sees the asyncio of its own version, whatever Python executes it."""

from __future__ import annotations

import asyncio
import gc
import json
from typing import Any

import pytest

from fusee.base.run_rules import RULES
from fusee.loop.install import install_run_semantics
from fusee.loop.semantics import CURRENT, Semantics, semantics_of
from tests.loop.random_programs import ORDERS, VERSIONS, digest, trace
from tests.support.fakes.loop_host import finish

install_run_semantics()


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("version", VERSIONS, ids=str)
def test_random_programs_go_as_they_do_on_that_python(version: tuple[int, int]) -> None:
    recorded = json.loads(ORDERS.read_text())
    column = VERSIONS.index(version)

    different = [
        seed for seed, row in recorded.items() if digest(trace(int(seed), version)) != row[column]
    ]

    gc.collect()  # While the warnings about parts that never started are ignored.
    assert different == []
    assert sum(row[column] != row[column - 1] for row in recorded.values()) >= 100


@pytest.mark.parametrize(
    ("level", "python", "expected"),
    [
        (3, "3.11.7", Semantics((3, 15), RULES[3])),
        (9, "3.16.0", CURRENT),
        (1, "3.11.7", Semantics((3, 11), RULES[1])),
        (2, "3.14.0rc1", Semantics((3, 14), RULES[2])),
        (2, "3.x", Semantics((3, 15), RULES[2])),
    ],
)
def test_the_start_of_a_run_decides(level: int, python: str, expected: Semantics) -> None:
    assert semantics_of(RULES[level], python) == expected


def test_code_outside_of_runs_keeps_the_task_group_of_its_python() -> None:
    async def cancel_parent_and_fail(parent: asyncio.Task[bool]) -> None:
        parent.cancel()
        raise ValueError

    async def keeps_cancellation() -> bool:
        task = asyncio.current_task()
        assert task is not None
        with pytest.raises(ExceptionGroup):
            async with asyncio.TaskGroup() as group:
                group.create_task(cancel_parent_and_fail(task))
        try:
            await asyncio.sleep(0)
        except asyncio.CancelledError:
            return True
        return False

    assert asyncio.run(keeps_cancellation())


def test_a_group_that_is_cancelled_on_purpose_ends_without_an_error() -> None:
    async def main() -> bool:
        group: Any
        async with asyncio.TaskGroup() as group:
            child = group.create_task(asyncio.sleep(60))
            await asyncio.sleep(1)
            group.cancel()
            await asyncio.sleep(60)
        await asyncio.sleep(1)
        return bool(child.cancelled())

    assert finish(main())
