"""A pytest plugin that runs each test of `TESTS` while old runs have the newest form of its rule.

It prints `noticed RULE` for each rule whose removal fails a test.
"""

import os
from pathlib import Path

import pytest
from msgspec.structs import force_setattr

from fusee.base.run_rules import RULES
from tests.compat.test_run_rules import TESTS
from tests.support.run_levels import WITHOUT_RULE

noticed = set()


def pytest_generate_tests(metafunc):
    test = f"{Path(metafunc.module.__file__).stem}.py::{metafunc.function.__name__}"
    rules = [rule for rule, path in TESTS.items() if path.endswith(f"/{test}")]
    metafunc.parametrize("removed_rule", rules, indirect=True)


@pytest.fixture(autouse=True)
def removed_rule(request):
    rule = request.param
    if rule in noticed:
        pytest.skip("another case has noticed it")
    older = [rules for rules in RULES.values() if not getattr(rules, rule)]
    for rules in older:
        force_setattr(rules, rule, True)
    os.environ[WITHOUT_RULE] = rule
    yield
    for rules in older:
        force_setattr(rules, rule, False)


def pytest_runtest_makereport(item, call):
    if (
        call.when == "call"
        and call.excinfo
        and not call.excinfo.errisinstance(pytest.skip.Exception)
    ):
        noticed.add(item.callspec.params["removed_rule"])


def pytest_terminal_summary(terminalreporter):
    for rule in sorted(noticed):
        terminalreporter.write_line(f"noticed {rule}")
