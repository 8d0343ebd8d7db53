"""What `pytest --run-level` changes: each run that a client starts records an earlier format level.

The group stays at the newest level, so such a run is one that was open during an upgrade. Its
children, and the run that continues it, start at the group's level, as they do after an upgrade.
"""

from __future__ import annotations

import os
from collections.abc import Generator, Sequence
from contextlib import contextmanager

import pytest
from msgspec.structs import force_setattr, replace

from fusee.base.run_rules import RULES
from fusee.engine.commands import start, with_start
from fusee.record.schedules import SCHEDULE_WORKFLOW

WITHOUT_RULE = "TEST_WITHOUT_RULE"
"""Tells a child process which rule `tests.compat.without_rules` has removed."""
_start = start.start


def install(level: int) -> None:
    """Lower the level in the first record of each run that a client starts."""
    if rule := os.environ.get(WITHOUT_RULE):
        for rules in RULES.values():
            force_setattr(rules, rule, True)

    def start_at_level(core, workflow_id, started, *args, **kwargs):
        if started.parent is None:
            is_schedule = started.workflow == SCHEDULE_WORKFLOW
            highest = max(level, 4) if is_schedule else level
            started = replace(started, format_level=min(started.format_level, highest))
        return _start(core, workflow_id, started, *args, **kwargs)

    start.start = with_start.start = start_at_level


@contextmanager
def started_at(level: int) -> Generator[None]:
    """Like `install`, but only during the block."""
    before = start.start
    install(level)
    try:
        yield
    finally:
        start.start = with_start.start = before


def skip_tests_of_later_levels(items: Sequence[pytest.Item], level: int) -> None:
    for item in items:
        for mark in item.iter_markers("since_level"):
            since, what = mark.args
            if level < since:
                item.add_marker(pytest.mark.skip(reason=f"only from format level {since}: {what}"))
