"""A pytest plugin that leaves a file unimported if it lacks a mark that `-m` requires.

Each test process would otherwise import every test, to find the few that are `real` or `slow`.
"""

import re
from pathlib import Path

import pytest

MARKS = "manual", "real", "slow"
"""Only the file of a test applies these marks, and it spells them `mark.NAME`."""


def required_marks(expression: str) -> list[str]:
    """Return the marks that every test of an expression has, as far as that is obvious."""
    outermost = re.sub(r"\(.*\)", "()", expression)
    terms = [] if " or " in outermost or expression.count("(") > 1 else outermost.split(" and ")
    return [term for term in terms if term in MARKS]


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    marks = required_marks(config.getoption("markexpr"))
    if marks and collection_path.match("test_*.py"):
        text = collection_path.read_text()
        return None if all(f"mark.{name}" in text for name in marks) else True
    return None
