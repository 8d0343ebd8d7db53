"""A pytest plugin that appends the time of each test to the file that `CI_TEST_TIMES` names.

A line has the seconds, with the test's set-up and clean-up, then a tab and the test's ID.
"""

import os
from collections import Counter

import pytest


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    path = os.environ.get("CI_TEST_TIMES")
    is_nested = "PYTEST_CURRENT_TEST" in os.environ or "PYTEST_XDIST_WORKER" in os.environ
    if not path or is_nested:  # The outermost pytest has all the times.
        return
    seconds = Counter()
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                seconds[report.nodeid] += report.duration
    with open(path, "a", encoding="utf-8") as file:
        file.writelines(f"{time:.2f}\t{test}\n" for test, time in seconds.most_common())
