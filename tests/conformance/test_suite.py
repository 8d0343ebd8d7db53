"""The Python SDK does what the conformance suite expects, and the suite is complete."""

import re
from pathlib import Path

import msgspec
import pytest

from conformance import scenario
from conformance.checker import check, check_in
from conformance.generated import generate
from conformance.modes import Group, Server
from conformance.process import PYTHON, Difference
from conformance.python.interpreter import Interpreter
from fusee.host.messages import commands

SCENARIOS = scenario.read_all()
README = (Path(scenario.__file__).parent / "README.md").read_text()
INSTRUCTIONS = {name.removeprefix("_do_") for name in vars(Interpreter) if name.startswith("_do_")}
INSTRUCTION_OF_OPERATION = {"child_started": "started"}


@pytest.mark.real
def test_the_scenarios_and_generated_programs_have_their_journals_after_each_kill():
    scenarios = [*SCENARIOS, *generate(range(4))]

    kills = check(PYTHON, scenarios)

    assert kills == sum(len(one.kills) for one in scenarios) > 700


@pytest.mark.real
@pytest.mark.parametrize("mode", [Server, Group])
def test_the_scenarios_have_the_same_journals_in_another_mode(mode):
    assert check_in(mode, PYTHON, SCENARIOS) > 130


@pytest.mark.real
def test_a_journal_that_differs_in_one_value_is_reported():
    (chain,) = [one for one in SCENARIOS if one.name == "a chain of steps passes results on"]
    text = msgspec.json.encode(chain).replace(b'"returns":120', b'"returns":120.0')

    with pytest.raises(Difference, match=r"record 3 of @/1 differs\s+expected .*120}\s+found"):
        check(PYTHON, [msgspec.json.decode(text, type=scenario.Scenario)])


def test_the_scenarios_use_every_instruction_and_every_operation_of_the_host():
    text = msgspec.json.encode(SCENARIOS).decode()
    tags = {kind.__struct_config__.tag for kind in commands.Operation.__subclasses__()}

    used = set(re.findall(r'"do":"(\w+)"', text))

    assert used == INSTRUCTIONS
    assert "step" in tags
    assert {INSTRUCTION_OF_OPERATION.get(tag, tag) for tag in tags} <= used


def test_the_readme_defines_every_instruction_and_every_call():
    calls = {call["call"] for one in SCENARIOS for call in one.calls}

    assert [name for name in INSTRUCTIONS | calls if f"`{name}`" not in README] == []


def test_each_scenario_has_its_own_name_and_kill_points_or_a_reason():
    assert len({one.name for one in SCENARIOS}) == len(SCENARIOS) >= 60
    assert [one.name for one in SCENARIOS if bool(one.kills) == bool(one.no_kills)] == []
