"""The page of scenarios tells the truth: what it names exists, and it leaves out no rule."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import sim.bugs
import sim.scenarios

PAGES = Path(__file__).parents[2] / "docs" / "internals"
TEXT = (PAGES / "scenarios.md").read_text()
ROW = re.compile(r"^\| (\d+) \| (.+) \| (.+) \| (.*)\|$", re.MULTILINE)
RULE_ROW = re.compile(r"^\| (none|`\w+`) \| ([A-Z]+-\d+): (.+) \|$", re.MULTILINE)
RULE = re.compile(r"^\| ([A-Z]+-\d+) \|", re.MULTILINE)

SCENARIOS = {int(row[0]): (row[2].strip("`"), row[3].strip(" `")) for row in ROW.findall(TEXT)}
RULES = [(bug.strip("`"), rule, why) for bug, rule, why in RULE_ROW.findall(TEXT)]


def test_every_row_is_there():
    assert list(SCENARIOS) == list(range(1, 74))


@pytest.mark.parametrize("number", SCENARIOS)
def test_a_row_names_a_scenario_and_the_bug_that_it_catches(number):
    scenario, bug = SCENARIOS[number]

    assert scenario in sim.scenarios.names()
    assert sim.bugs.load(bug).scenario == scenario


def test_every_rule_is_there():
    rules = {
        rule
        for page in ("replication.md", "node.md", "log.md")
        for rule in RULE.findall((PAGES / page).read_text())
    }

    assert {rule for _, rule, _ in RULES} == rules


@pytest.mark.parametrize(("bug", "rule", "why"), RULES)
def test_a_rule_names_its_bug_or_says_what_notices_instead(bug, rule, why):
    assert bug in sim.bugs.names() if bug != "none" else len(why) > 40
