"""`fusee check` finds the class of a method's object, and the type of a set's elements."""

from __future__ import annotations

import pytest

from fusee.lint.checker import check_paths

HEAD = """
import time
from typing import Self
from fusee import Context

class Flow:
    id: int
    name: str

    @classmethod
    def create(cls) -> Self: ...

    async def run(self):
        return time.time()

class Outer(Flow):
    def __init__(self):
        self.part = Flow()

    async def delegate(self):
        await self.part.run()

    async def run(self):
        await super().run()

async def load() -> "Flow": ...

async def flow(ctx: Context, ids: list[int], names: list[str], flows: list[Flow], one: int,
               by_id: dict[int, str], by_name: dict[str, int], pair: tuple[int, str]):
"""


def rules_in(tmp_path, body):
    (tmp_path / "flows.py").write_text(f"{HEAD}    {body}\n")
    return [finding.rule for finding in check_paths([tmp_path]).findings]


@pytest.mark.parametrize(
    "call",
    ["Flow().run", "Flow.create().run", "(await load()).run", "Outer().delegate", "Outer().run"],
)
def test_a_method_of_an_object_without_a_name_is_workflow_code(tmp_path, call):
    assert rules_in(tmp_path, f"await {call}()") == ["clock"]
    assert rules_in(tmp_path, f"await ctx.step({call})") == []


@pytest.mark.parametrize(
    ("items", "is_stable"),
    [
        ("set(ids) & set(ids)", True),
        ("frozenset(sorted(ids))", True),
        ("set(by_id) | by_id.keys()", True),
        ("{each.id for each in flows}", True),
        ("set(len(name) for name in names)", True),
        ("{one, 2}", True),
        ("set(ids) | set(names)", False),
        ("set(by_name)", False),
        ("by_name.keys() - set(ids)", False),
        ("set(pair)", False),
        ("{each.name for each in flows}", False),
    ],
)
def test_a_set_of_numbers_has_a_stable_order(tmp_path, items, is_stable):
    found = rules_in(tmp_path, f"for item in {items}: await ctx.step(print, item)")

    assert found == ([] if is_stable else ["set-order"])
