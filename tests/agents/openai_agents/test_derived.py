"""Indexes, totals and caches agree with the fields that a tool has changed."""

from dataclasses import dataclass
from functools import cached_property

import pytest
from pydantic import BaseModel

from fusee.integrations.openai_agents import DurabilityError
from tests.agents.openai_agents.test_rebuilt_contexts import recorded, state_of
from tests.agents.openai_agents.test_tools import changing


@dataclass
class Item:
    name: str
    count: int = 1


class Derives:
    def derive(self):
        self._index = {item.name: item for item in self.items}
        self._total = sum(item.count for item in self.items)
        self._names = [item.name for item in self.items]


@dataclass
class Eager(Derives):
    items: list[Item]

    def __post_init__(self):
        self.derive()
        for item in self.items:
            item.stock = self


class Model(Derives, BaseModel):
    items: list[Item]
    _index: dict
    _total: int
    _names: list

    def model_post_init(self, _):
        self.derive()


@dataclass
class Cached:
    items: list[Item]
    _index = cached_property(lambda self: {item.name: item for item in self.items})
    _total = cached_property(lambda self: sum(item.count for item in self.items))
    _names = cached_property(lambda self: [item.name for item in self.items])

    def derive(self):
        for name in ("_index", "_total", "_names"):
            vars(self).pop(name, None)


def show(context):
    stock = context["stock"]
    assert all(stock._index[item.name] is item for item in stock.items)
    return [[item.count for item in stock.items], stock._total, stock._names]


@pytest.mark.parametrize("cls", [Eager, Model, Cached])
def test_tools_and_workflow_code_see_changes_of_derived_attributes(cls):
    def build():
        show(context := {"stock": cls(items=[Item("0")])})
        return context

    def restock(wrapper, number):
        stock = wrapper.context["stock"]
        stock._index[str(number)].count += stock._total
        stock.items.append(Item(str(number + 1)))
        stock.derive()

    chat = changing(restock, build, calls=2, show=show, sequential_tools=True, strict_context=True)

    assert chat.result == [[2, 4, 1], 7, ["0", "1", "2"]]


@pytest.mark.parametrize("cls", [Eager, Model])
def test_the_index_of_a_new_record_leads_to_its_own_items(cls):
    context = {"stock": cls(items=[])}

    state_of(context).apply(recorded(lambda c: c.update(stock=cls(items=[Item("a")])), context))

    assert show(context) == [[1], 1, ["a"]]


def test_a_change_that_the_fields_do_not_explain_is_reported():
    def rename(wrapper, number):
        wrapper.context["stock"]._names.append("other")

    with pytest.raises(DurabilityError, match="undeclared attribute"):
        changing(rename, lambda: {"stock": Eager([])}, strict_context=True)


def test_a_global_stays_shared():
    sent = []

    @dataclass
    class Mailer:
        cached = cached_property(lambda self: sent)

        def __post_init__(self):
            self.eager = self.cached

    def send(context):
        context["mailer"].eager.append(1)
        context["mailer"].cached.append(2)

    recorded(send, {"mailer": Mailer()})

    assert sent == [1, 2]
