"""A pytest plugin for the previous release's tests, which skips those that no longer apply.

It runs in the release's tree, so it imports nothing from this tree's tests.
"""

import json
import os
import re
from pathlib import Path

import pytest

PUBLIC = (
    r"fusee(\.testing|\.integrations\.(django|openai_agents|pydantic_ai|sqlalchemy|starlette))?"
)
MISSING = re.compile(
    r"^E +(?:ModuleNotFoundError: No module named|ImportError: cannot import name '\w+' from)"
    r" '(fusee\b[\w.]*)'",
    re.MULTILINE,
)


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    """Skip a file that imports a private name which has moved or is gone."""
    report = yield
    missing = MISSING.search(str(report.longrepr)) if report.failed else None
    if missing and not re.fullmatch(PUBLIC, missing[1]):
        report.outcome = "skipped"
        report.longrepr = (str(collector.path), 1, f"it uses a private name of {missing[1]}")
    return report


@pytest.hookimpl(tryfirst=True)  # Before the marks deselect any test.
def pytest_collection_modifyitems(config, items):
    for path, test, reason in json.loads(os.environ["EXCLUDED_TESTS"]):
        of_file = [one for one in items if one.path == Path(config.rootpath, path)]
        chosen = [one for one in of_file if test in (one.name, one.originalname)]
        if of_file and not chosen:
            raise pytest.UsageError(f"{path} has no test {test} to exclude")
        for item in chosen:
            item.add_marker(pytest.mark.skip(reason=reason))
