"""A run context that tools share, or that has private state."""

import asyncio
from dataclasses import dataclass, field
from typing import Annotated

import pydantic
import pytest
from agents import RunContextWrapper, Runner, function_tool
from pydantic import BaseModel, Field, PrivateAttr

from fusee.integrations.openai_agents import DurabilityError, durable
from tests.agents.openai_agents.support import assistant, call, converse
from tests.agents.openai_agents.test_tools import changing


@dataclass
class Desk:
    seats: set[int] = field(default_factory=lambda: {1, 2, 3})
    refunds: list[str] = field(default_factory=list)

    def note(self):
        self.refunds.append("asked")

    def count(self):
        self.refunds += ["asked"]

    @property
    def is_refunded(self):
        return bool(self.refunds)


@dataclass
class Site:
    user: str = "ann@example.com"
    visits: dict[str, list[int]] = field(default_factory=lambda: {"ann@example.com": []})

    def visit(self, user):
        self.visits[user].append(1)


VISITED = Site(visits={"ann@example.com": [1, 1]})
CONFLICTS = [
    lambda w, _: w.context.is_refunded or w.context.note(),
    lambda w, _: 4 in w.context.seats or w.context.seats.add(4),
    lambda w, _: w.context.seats.add(max(w.context.seats) + 1),
    lambda w, _: w.context.seats.pop(),
    lambda w, _: w.context.refunds.append(f"refund {len(w.context.refunds)}"),
]


@pytest.mark.parametrize("change", CONFLICTS)
def test_parallel_tools_that_add_or_remove_the_same_member_are_refused_on_request(change):
    with pytest.raises(DurabilityError, match="stale value.*sequential_tools=True"):
        changing(change, Desk, calls=2, strict_context=True)


def visit_once(wrapper, _):
    site = wrapper.context
    if not site.visits[site.user]:
        site.visit(site.user)


@pytest.mark.parametrize(
    ("change", "make", "expected"),
    [
        (lambda w, _: w.context.seats.add(4), Desk, Desk(seats={1, 2, 3, 4})),
        (CONFLICTS[0], Desk, Desk(refunds=["asked", "asked"])),
        (CONFLICTS[1], Desk, Desk(seats={1, 2, 3, 4})),
        (CONFLICTS[3], Desk, Desk(seats={2, 3})),
        (visit_once, Site, VISITED),
        (lambda w, _: w.context["a.b"].append(1), lambda: {"a.b": []}, {"a.b": [1, 1]}),
        (lambda w, _: w.context.note(), Desk, Desk(refunds=["asked", "asked"])),
        (lambda w, _: w.context.count(), Desk, Desk(refunds=["asked", "asked"])),
        (lambda w, _: w.context["used"].append(1), lambda: {"used": []}, {"used": [1, 1]}),
        (lambda w, _: w.context.visit(w.context.user), Site, VISITED),
        (lambda w, _: w.context.visits[w.context.user].append(1), Site, VISITED),
    ],
)
def test_equal_changes_merge_with_a_warning(change, make, expected, caplog):
    assert changing(change, make, calls=2).result == repr(expected)
    assert "have made the same change" in caplog.text
    with pytest.raises(DurabilityError, match="stale value"):
        changing(change, make, calls=2, strict_context=True)


@pytest.mark.parametrize("change", CONFLICTS)
def test_sequential_tools_see_the_changes_of_those_before(change):
    expected = RunContextWrapper(Desk())
    for number in range(3):
        change(expected, number)

    assert changing(change, Desk, calls=3, sequential_tools=True).result == repr(expected.context)


@pytest.mark.parametrize("is_shared", [False, True])
def test_the_tools_of_parallel_agents_take_turns_only_if_they_share_the_context(is_shared):
    together = asyncio.Barrier(1 if is_shared else 2)

    @function_tool
    async def take(wrapper: RunContextWrapper[Desk]) -> str:
        await together.wait()
        return f"seat {wrapper.context.seats.pop()}"

    fields = {"tools": [take], "tool_use_behavior": "stop_on_first_tool"}
    agents = [durable(assistant(call("take"), **fields), sequential_tools=True) for _ in "12"]

    async def code():
        shared = Desk()
        runs = (Runner.run(one, "hi", context=shared if is_shared else Desk()) for one in agents)
        return sorted(result.final_output for result in await asyncio.gather(*runs))

    assert converse(code).result == ["seat 1", "seat 2" if is_shared else "seat 1"]


class Basket:
    def __init__(self):
        self._items = []


def change_and_fail(wrapper, number):
    wrapper.context.seats.pop()
    raise KeyError


@pytest.mark.parametrize(
    ("make_context", "change"),
    [
        (Basket, lambda w, _: w.context._items.append(1)),
        (lambda: {"basket": Basket()}, lambda w, _: w.context["basket"]._items.append(1)),
        (lambda: {"report": [].append}, lambda w, _: w.context["report"](1)),
        (lambda: {"desk": Desk()}, lambda w, _: setattr(w.context["desk"], "_seen", 1)),
        (Desk, change_and_fail),
    ],
)
def test_a_lost_change_gets_one_warning_or_an_error(make_context, change, caplog):
    changing(change, make_context, calls=2, show=bool)

    assert sum(line.startswith("tool 'edit' changed") for line in caplog.messages) == 1
    with pytest.raises(DurabilityError, match="tool 'edit' changed"):
        changing(change, make_context, strict_context=True)


def test_a_strict_context_may_hold_a_pool(tmp_path):
    sql = pytest.importorskip("sqlalchemy").create_engine(f"sqlite:///{tmp_path}/shop.db")

    def query(wrapper, number):
        with wrapper.context["sql"].connect() as connection:
            wrapper.context["row"] = connection.exec_driver_sql("SELECT 7").scalar()

    chat = changing(query, lambda: {"sql": sql}, show=lambda c: c["row"], strict_context=True)

    sql.dispose()
    assert chat.result == 7


@dataclass
class Login:
    _key: str
    length: int = 0


@dataclass
class Annotations:
    key: Annotated[str, Field(exclude=True)]
    length: int = 0


@pydantic.dataclasses.dataclass
class Validated:
    key: str = Field(exclude=True)
    length: int = 0


class Account(BaseModel):
    _key: str = PrivateAttr("canary")
    length: int = 0
    logins: list[Login] = Field([], alias="Logins")


@pytest.mark.parametrize("cls", [Login, Annotations, Validated, lambda _: Account()])
def test_a_private_or_excluded_field_reaches_the_tool_but_not_the_journal(cls):
    def measure(wrapper, number):
        wrapper.context.length = len(getattr(wrapper.context, "key", "") or wrapper.context._key)

    chat = changing(measure, lambda: cls("canary"), show=lambda context: context.length)

    assert chat.result == 6
    assert "canary" not in repr(chat.journal)


def test_a_private_field_stays_out_of_the_journal_when_a_tool_moves_its_owner():
    chat = changing(
        lambda wrapper, _: wrapper.context["account"].logins.reverse(),
        lambda: {"account": Account(Logins=[Login("canary 1"), Login("canary 2")])},
        show=lambda context: [login._key[-1] for login in context["account"].logins],
    )

    assert chat.result == ["2", "1"]
    assert "canary" not in repr(chat.journal)


@pytest.mark.parametrize("cls", [Annotations, Validated])
def test_a_tool_can_set_an_excluded_field_of_a_dataclass(cls):
    chat = changing(lambda w, _: setattr(w.context, "key", "new"), lambda: cls("canary"))

    assert chat.result == repr(cls("new"))
    assert "canary" not in repr(chat.journal)


def test_a_value_that_a_tool_gives_a_private_field_of_a_dataclass_is_recorded():
    chat = changing(lambda w, _: setattr(w.context, "_key", "new"), lambda: Login("canary"))

    assert chat.result == repr(Login("new"))
    assert "canary" not in repr(chat.journal)


def test_a_set_is_recorded_in_one_order():
    chat = changing(lambda *_: None, lambda: Desk({8, 1}))

    assert chat.input("Assistant.tool.edit")["context"]["seats"] == [1, 8]
