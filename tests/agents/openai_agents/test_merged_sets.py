"""Parallel tools of the OpenAI Agents SDK may add the same member to a set that they read."""

from dataclasses import dataclass, field

import pytest

pytest.importorskip("agents")

from fusee.integrations.openai_agents import DurabilityError
from tests.agents.openai_agents.test_tools import changing


@dataclass
class Ticket:
    labels: set[str] = field(default_factory=set)


def label(wrapper, _number):
    if len(wrapper.context.labels) < 5:
        wrapper.context.labels.add("billing")


def test_the_changes_are_merged():
    assert changing(label, Ticket, calls=2).result == repr(Ticket({"billing"}))


def test_a_record_in_which_0_4_0_has_not_listed_the_field_is_still_refused(monkeypatch):
    monkeypatch.setattr("fusee.integrations.openai_agents.state.merged_names", lambda _: [])

    with pytest.raises(DurabilityError, match="stale value"):
        changing(label, Ticket, calls=2)
