"""The generated page of scenarios is current, and it leaves out no rule."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import sim.bugs
from sim.scenario_index import PAGE, RULES_WITHOUT_A_BUG, bugs_by_rule, render

pytestmark = pytest.mark.manual

RULE_DEFINED = re.compile(r"^(?:\| |- \*\*)([A-Z]+-\d+)(?: \||\.\*\*)", re.MULTILINE)
RULES_WITH_A_BUG = set(bugs_by_rule(map(sim.bugs.load, sim.bugs.names())))


def rules_of(*pages: Path) -> set[str]:
    return {rule for page in pages for rule in RULE_DEFINED.findall(page.read_text())}


def test_the_page_is_current():
    assert PAGE.read_text(encoding="utf-8") == render(), "run python -m sim.scenario_index"


def test_every_rule_has_a_bug_or_a_reason_for_having_none():
    rules = rules_of(*(PAGE.with_name(name) for name in ("replication.md", "node.md", "log.md")))

    assert rules - RULES_WITH_A_BUG == set(RULES_WITHOUT_A_BUG)


def test_bugs_name_only_rules_that_exist():
    assert RULES_WITH_A_BUG - rules_of(*PAGE.parent.glob("*.md")) == set()
