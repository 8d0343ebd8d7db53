"""The Python SDK does what the conformance suite expects, and the suite is complete."""

import re
from pathlib import Path

import msgspec
import pytest

from conformance import scenario
from conformance.checker import check, check_in
from conformance.diagnostics import CASES, check_diagnostics
from conformance.generated import generate
from conformance.journal import Journals
from conformance.modes import Group, Server
from conformance.process import PYTHON, Difference
from conformance.python.interpreter import Interpreter
from fusee import AlreadyRunning
from fusee.host.messages import commands
from fusee.record import kinds
from fusee.values.failure.encode import encode_failure

SCENARIOS = scenario.read_all()
README = (Path(scenario.__file__).parent / "README.md").read_text()
INSTRUCTIONS = {name.removeprefix("_do_") for name in vars(Interpreter) if name.startswith("_do_")}
INSTRUCTION_OF_OPERATION = {"child_started": "started"}


@pytest.mark.real
def test_each_case_provokes_its_diagnostic():
    check_diagnostics(PYTHON, CASES)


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


def compared(record):
    journals = Journals("root")
    return journals.by_run[journals.add("root", 1, [record])][0]


@pytest.mark.parametrize(
    ("run", "advice", "is_right"),
    [
        ("root-a/1", "the conflict policy 'use_existing'", True),
        ("root-a/2", "the conflict policy 'use_existing'", False),
        ("root-a/1", "the conflict policy 'terminate_existing'", False),
        ("root-a/1", "the option reuse set to 'allow'", False),
    ],
)
def test_the_refusal_of_a_child_needs_the_right_message(run, advice, is_right):
    error = AlreadyRunning(f"run {run} of this ID is open; use another ID, or {advice}")

    found = compared(kinds.Completed(3, kinds.Outcome.FAILURE, 0, encode_failure(error)))

    assert any(found in one.journals.get("@/1", ()) for one in SCENARIOS) == is_right


@pytest.mark.parametrize(
    ("name", "value", "is_right"),
    [
        ("show time", "2030-03-17T18:46:40.12+01:00", True),
        ("show time", "2030-03-17T17:46:40.12+01:00", False),
        ("show time", "2030-03-17T17:46:40.12", False),
        ("show duration", "PT25H1M1.5S", True),
        ("show duration", "PT25H1M1S", False),
        ("show duration", 90_061.5, False),
    ],
)
def test_a_time_or_a_duration_may_have_any_text_of_the_right_value(name, value, is_right):
    given = msgspec.json.encode({"input": value})

    found = compared(
        kinds.Scheduled(position=4, op=kinds.OpKind.STEP, name=name, at_us=0, input=given)
    )

    assert any(found in one.journals.get("@/1", ()) for one in SCENARIOS) == is_right


def test_the_scenarios_use_every_instruction_and_every_operation_of_the_host():
    text = msgspec.json.encode(SCENARIOS).decode()
    tags = {kind.__struct_config__.tag for kind in commands.Operation.__subclasses__()}

    used = set(re.findall(r'"do":"(\w+)"', text))

    assert used == INSTRUCTIONS
    assert "step" in tags
    assert {INSTRUCTION_OF_OPERATION.get(tag, tag) for tag in tags} <= used


@pytest.mark.manual
def test_the_readme_defines_every_instruction_and_every_call():
    calls = {call["call"] for one in SCENARIOS for call in one.calls}

    assert [name for name in INSTRUCTIONS | calls if f"`{name}`" not in README] == []


def test_each_scenario_has_its_own_name_and_kill_points_or_a_reason():
    assert len({one.name for one in SCENARIOS}) == len(SCENARIOS) >= 60
    assert [one.name for one in SCENARIOS if bool(one.kills) == bool(one.no_kills)] == []
