"""Add the times of the SDKs' tests to those that pytest has recorded for a stage."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING
from xml.etree import ElementTree

from ci import ROOT

if TYPE_CHECKING:
    from pathlib import Path

REPORTS = (
    "build/junit/*.xml",
    "typescript/build/junit.xml",
    "java/**/surefire-reports/TEST-*.xml",
)
"""Where the tests of Go, TypeScript and Java leave their reports, in JUnit's format."""


def find_reports() -> set[tuple[Path, int]]:
    """Return each report with the time of its last change."""
    return {(path, path.stat().st_mtime_ns) for pattern in REPORTS for path in ROOT.glob(pattern)}


def append_times(times: Path, earlier: set[tuple[Path, int]]) -> None:
    """Append a line for each test of the reports that are not among the `earlier` ones."""
    for path, _ in sorted(find_reports() - earlier):
        # A test runner that is killed leaves half a report.
        with suppress(ElementTree.ParseError), times.open("a", encoding="utf-8") as file:
            for test in ElementTree.parse(path).iter("testcase"):
                name = " ".join(f"{test.get('classname')}::{test.get('name')}".split())
                file.write(f"{float(test.get('time', 0)):.2f}\t{name}\n")
