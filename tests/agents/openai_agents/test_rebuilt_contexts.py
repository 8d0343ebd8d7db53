"""A recorded change reaches its own object or none, however a replay has built the context."""

import json
from dataclasses import dataclass
from random import Random

import pytest

from fusee.integrations.openai_agents import DurabilityError
from fusee.integrations.openai_agents.identities import Identities
from fusee.integrations.openai_agents.objects import Copies
from fusee.integrations.openai_agents.state import ContextState

SEEDS = range(30)


@dataclass
class Order:
    name: str
    refunds: list[int]


@dataclass
class NotedOrder(Order):
    note: str = ""


@dataclass
class PrivateOrder(Order):
    _token: str = ""

    def __post_init__(self):
        self._token = self._token or f"canary {self.name}"


def shop_class(cls):
    @dataclass
    class Shop:
        current: cls
        queue: list[cls]
        by_name: dict[str, cls]

    return Shop


SHOPS = {cls: shop_class(cls) for cls in (Order, NotedOrder, PrivateOrder)}


def build(rng, cls=Order, names="abcd", current="a"):
    orders = {name: cls(name, []) for name in rng.sample(names, len(names))}
    return SHOPS[cls](orders[current], rng.sample(list(orders.values()), len(names)), orders)


def edit(shop, seed):
    rng = Random(seed)
    for number in range(rng.randint(1, 3)):
        order = shop.by_name[rng.choice("abcd")]
        if rng.random() < 0.5:
            shop.current = order
        else:
            rng.choice([order, shop.current]).refunds.append(number)
    return shop


def state_of(shop):
    return ContextState(shop, "edit", predates_patch=False)


def record_of(shop, seed, first=None):
    return recorded(lambda given: edit(given, seed), shop, first)


def recorded(change, context, first=None):
    state, copies = state_of(context), Copies()
    fields = state.reconcile(state_of(first or context).recorded)
    change(given := state.copy(fields, copies))
    record, lost = state.changes(given, fields, copies)
    assert lost is None
    assert "canary" not in json.dumps(record)
    return json.loads(json.dumps(record))


@pytest.mark.parametrize("is_interrupted", [False, True])
@pytest.mark.parametrize(("old", "new"), [(Order, NotedOrder), (PrivateOrder, PrivateOrder)])
def test_another_order_or_a_new_field_changes_nothing(old, new, is_interrupted, caplog):
    for seed in SEEDS:
        rng = Random(seed)
        first, shop, expected = build(rng, old), build(rng, new), edit(build(rng, new), seed)
        held = dict(shop.by_name)

        state_of(shop).apply(record_of(shop if is_interrupted else first, seed, first))

        assert held == expected.by_name
        assert shop.current is held[expected.current.name]
        assert all(one is held[one.name] for one in (*shop.queue, *shop.by_name.values()))
    assert ("differs" in caplog.text) == is_interrupted
    assert ("[agent-differs]" in caplog.text) == is_interrupted


def misplaces_a_change(seed):
    rng = Random(seed)
    first = build(rng)
    shop = build(rng, names=rng.choice(["abcde", "abc", "abxy"]), current=rng.choice("ab"))
    held = dict(shop.by_name)
    state_of(shop).apply(record_of(first, seed))
    expected = edit(first, seed).by_name
    return any(one not in (Order(name, []), expected.get(name)) for name, one in held.items())


def test_a_change_never_reaches_another_object(caplog):
    assert not any(map(misplaces_a_change, SEEDS))
    assert "a copy of the recorded value replaces it" in caplog.text


def test_identities_that_ignore_contents_are_found(monkeypatch):
    monkeypatch.setattr(Identities, "_contents", lambda *_: "")

    assert any(map(misplaces_a_change, SEEDS))


def test_a_new_field_keeps_the_value_that_workflow_code_gave_it():
    shop = build(Random(0), NotedOrder)
    for order in shop.queue:
        order.note = order.name

    state_of(shop).apply(record_of(build(Random(1)), 0))

    assert all(order.note == order.name for order in shop.queue)


def test_an_item_does_not_get_the_private_field_of_its_replacement():
    record = record_of(build(Random(0), PrivateOrder), 0)

    with pytest.raises(DurabilityError, match="private field"):
        state_of(build(Random(0), PrivateOrder, "axyz")).apply(record)


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_a_name_identifies_an_object_with_other_contents(is_interrupted, caplog):
    def refund(context):
        context["order"].refunds.append(1)
        context["state"]["card"]["refunded"] = True

    first = {"order": Order("old", []), "state": {"card": {"refunded": False}}}
    order, card = Order("new", []), {"refunded": False, "language": "en"}
    context = {"order": order, "state": {"card": card}}

    state_of(context).apply(recorded(refund, context if is_interrupted else first, first))

    assert (order.refunds, card["refunded"]) == ([1], True)
    assert not caplog.text


def test_a_frozen_object_with_other_contents_is_replaced():
    @dataclass(frozen=True)
    class Plan:
        name: str
        users: list[int]

    context = {"plan": (plan := Plan("new", []))}

    state_of(context).apply(
        recorded(lambda c: c["plan"].users.append(1), {"plan": Plan("old", [])})
    )

    assert (plan.name, context["plan"]) == ("new", Plan("old", [1]))


def test_parallel_changes_merge_into_an_object_with_other_contents():
    context = {"order": (order := Order("new", []))}

    for number, state in enumerate([state_of(context), state_of(context)]):
        first = {"order": Order("old", [])}
        state.apply(recorded(lambda c, n=number: c["order"].refunds.append(n), first))

    assert order == Order("old", [0, 1])


def test_a_renamed_item_keeps_its_private_field():
    @dataclass
    class Queue:
        orders: list[PrivateOrder]

    def queue_of(*names):
        return Queue([PrivateOrder(name, []) for name in names])

    record = recorded(lambda queue: queue.orders[0].refunds.append(1), queue_of("a", "typo"))

    state_of(queue := queue_of("a", "b")).apply(record)

    assert queue.orders == [PrivateOrder("a", [1]), PrivateOrder("typo", [], "canary b")]
    with pytest.raises(DurabilityError, match="private field"):
        state_of(queue_of("b", "a")).apply(record)
