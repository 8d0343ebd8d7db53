"""Workflow code gets the objects that a tool has left, or is told that it does not."""

import asyncio
import json
from collections import Counter, OrderedDict, deque
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import StrEnum
from pathlib import Path
from random import Random
from uuid import UUID

import pytest
from agents import (
    RunContextWrapper,
    Runner,
    ToolGuardrailFunctionOutput,
    function_tool,
    tool_output_guardrail,
)

from fusee.integrations.openai_agents import DurabilityError, durable
from fusee.integrations.openai_agents.notes import Notes
from fusee.integrations.openai_agents.objects import Copies
from fusee.integrations.openai_agents.state import ContextState
from tests.agents.openai_agents.ledgers import OSLO, Entry, Ledger, Patch, Tier, edit, picture
from tests.agents.openai_agents.support import ask, assistant, call, converse
from tests.agents.openai_agents.test_tools import Cart, Item, changing

SEEDS = range(20)


def history(seed, is_recorded):
    """Return the pictures of a ledger, as tools and workflow code see it, and what was lost."""
    rng, ledger, seen = Random(seed), Ledger(), []
    for _ in range(6):
        held, copies, lost = list(ledger.entries), Copies(), None
        state = ContextState(ledger, "edit", predates_patch=False)
        given = state.copy(state.recorded, copies) if is_recorded else ledger
        for _ in range(rng.randint(1, 6)):
            edit(given, rng)
        if is_recorded:
            record, lost = state.changes(given, state.recorded, copies)
            ContextState(ledger, "edit", predates_patch=False).apply(json.loads(json.dumps(record)))
        seen += [picture(given), picture(ledger, held), lost]
    return seen


@pytest.mark.parametrize("seed", SEEDS)
def test_recorded_changes_equal_direct_ones(seed):
    assert history(seed, is_recorded=True) == history(seed, is_recorded=False)


@pytest.mark.parametrize("key", ["from", "same", "value", "empty", "keys", "set"])
def test_a_note_that_is_left_out_is_found(key, monkeypatch):
    write = Notes.write
    monkeypatch.setattr(
        Notes, "write", lambda *args: {k: v for k, v in write(*args).items() if k != key}
    )

    assert any(
        history(seed, is_recorded=True) != history(seed, is_recorded=False) for seed in SEEDS
    )


def test_an_assignment_leaves_the_previous_object_unchanged():
    shared = Item(name="free")

    chat = changing(
        lambda w, _: setattr(w.context, "favourite", Item(name="pro")),
        lambda: Cart(favourite=shared),
        show=lambda cart: cart.favourite.name,
    )

    assert (chat.result, shared.name) == ("pro", "free")


@pytest.mark.parametrize("assigning", [{0}, {1}, {0, 1}])
def test_parallel_tools_that_assign_a_longer_list_are_merged(assigning):
    def change(wrapper, number):
        if number in assigning:
            wrapper.context["log"] = list(wrapper.context["log"])
        wrapper.context["log"].append(number)

    chat = changing(change, lambda: {"log": [9]}, calls=2, show=lambda c: sorted(c["log"]))

    assert chat.result == [0, 1, 9]


def test_parallel_tools_that_select_different_objects_are_refused():
    def select(wrapper, number):
        wrapper.context.current = wrapper.context.entries[number]

    with pytest.raises(DurabilityError, match="field 'current'"):
        changing(select, lambda: Ledger(current=Entry()), calls=2)


def test_parallel_tools_may_round_a_value_alike():
    def normalize(wrapper, number):
        wrapper.context.price = round(wrapper.context.price, 2)

    assert changing(normalize, Entry, calls=2, show=lambda c: str(c.price)).result == "5.00"


@pytest.mark.parametrize("amounts", [("0.00", "2.50"), ("2.50", "0.00")])
def test_another_exponent_is_no_conflict(amounts):
    def add(wrapper, number):
        wrapper.context.price += Decimal(amounts[number])

    assert changing(add, Entry, calls=2, show=lambda c: str(c.price)).result == "7.50"


def test_a_float_field_may_start_as_an_int():
    @dataclass
    class Bill:
        total: float = 0

    def add(wrapper, number):
        wrapper.context.total += 2.5

    assert changing(add, Bill, show=lambda c: c.total, strict_context=True).result == 2.5


def test_an_enum_keeps_its_class_without_an_annotation():
    def promote(wrapper, number):
        wrapper.context["user"]["tier"] = Tier.GOLD

    chat = changing(promote, lambda: {"user": {}}, strict_context=True)

    assert chat.result == repr({"user": {"tier": Tier.GOLD}})


def test_a_tool_may_change_an_item_that_it_has_removed():
    def finish(wrapper, number):
        wrapper.context["todo"].pop()["done"] = True

    chat = changing(finish, lambda: {"todo": [{}]}, show=dict, strict_context=True)

    assert chat.result == {"todo": []}


def test_the_order_of_a_dict_context_is_recorded():
    def touch(wrapper, number):
        wrapper.context["a"] = wrapper.context.pop("a")

    assert changing(touch, lambda: {"a": 1, "b": 2}, show=list).result == ["b", "a"]


def test_a_field_of_a_model_that_gets_its_default_counts_as_set():
    def clear(wrapper, number):
        wrapper.context.email = None

    assert changing(clear, Patch, show=lambda c: list(c.model_fields_set)).result == ["email"]


def test_a_sequential_tool_keeps_its_changes_when_it_raises():
    def count_and_fail(wrapper, number):
        wrapper.context["tries"] += 1
        raise KeyError

    chat = changing(count_and_fail, lambda: {"tries": 0}, calls=2, show=dict, sequential_tools=True)

    assert chat.result == {"tries": 2}


def grow_and_fail(wrapper, number):
    wrapper.context.loose["noise"] = Random(0).randbytes(200_000).hex()
    raise KeyError


@pytest.mark.parametrize(
    ("change", "named"),
    [
        (lambda w, _: w.context.loose.update(tier=StrEnum("Local", "A").A), "field 'loose'"),
        (grow_and_fail, "attempt that failed"),
    ],
)
def test_a_change_that_is_not_recorded_exactly_is_reported(change, named):
    with pytest.raises(DurabilityError, match=named):
        changing(change, lambda: Ledger(loose={}), sequential_tools=True, strict_context=True)


def test_the_timer_of_a_sequential_tool_starts_with_its_turn():
    @function_tool(timeout=600)
    async def wait(wrapper: RunContextWrapper) -> None:
        await asyncio.sleep(0)

    agent = assistant([call("wait"), call("wait"), call("wait")], "Done.", tools=[wait])

    journal = ask(durable(agent, sequential_tools=True), context={}).journal

    assert [entry.kind == "step" for entry in journal[1:-1]] == [False, True] * 3


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (dict, {"on": date(2027, 1, 1), 1: (Decimal("1.50"), b"\xff", UUID(int=1), Path("a"))}),
        (list, [time(1, tzinfo=UTC), timedelta(1, 2, 3), float("inf"), deque([1], 2)]),
        (dict, {"a": Counter("a"), "b": OrderedDict(a=1)}),
        (datetime, datetime(2027, 10, 31, 2, 30, tzinfo=OSLO, fold=1)),
        (Entry, Entry()),
    ],
)
def test_workflow_code_gets_an_exact_copy_of_a_result(annotation, value):
    async def get() -> annotation:
        return value

    agent = assistant(call("get"), "Got.", tools=[function_tool(get)])

    async def code():
        return repr((await Runner.run(agent, "hi")).new_items[1].output)

    assert converse(code).result == repr(value)


def with_a_guarded_substitute():
    @tool_output_guardrail
    def allow(data):
        return ToolGuardrailFunctionOutput.allow()

    @function_tool(tool_output_guardrails=[allow])
    def get():
        return Patch()

    return assistant(call("get"), "Done.", tools=[get])


def with_a_tool_that_adds_a_handoff():
    @function_tool
    def get():
        agent.handoffs.append(assistant().clone(name="expert"))

    agent = assistant(call("get"), "Done.", tools=[get])
    return agent


@pytest.mark.parametrize("make_agent", [with_a_guarded_substitute, with_a_tool_that_adds_a_handoff])
def test_what_a_replay_cannot_repeat_gets_a_warning_or_an_error(make_agent, caplog):
    assert ask(make_agent()).result == "Done."
    assert "tool 'get'" in caplog.text
    with pytest.raises(DurabilityError, match="tool 'get'"):
        ask(durable(make_agent(), strict_context=True))
