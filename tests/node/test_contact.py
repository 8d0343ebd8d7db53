"""A backup tracks when it last heard from the primary, and the group's commit position."""

from __future__ import annotations

import pytest

from fusee.vr.status import Condition
from tests.node.groups import Group


@pytest.fixture
def group():
    return Group()


def status(desk):
    return desk.node.tracker.status()


def test_a_backup_knows_how_long_ago_its_primary_spoke_and_a_primary_has_none(group):
    primary = group.primary()
    backup = group.desks[(primary.slot + 1) % 3]
    group.times.run(20)
    assert status(backup).primary_heard_ms <= 16  # Heartbeats are 15 ms apart here.
    assert status(primary).primary_heard_ms is None

    group.cut.add((primary.slot, backup.slot))
    group.times.run(90)

    assert 80 <= status(backup).primary_heard_ms <= 106


def test_a_backup_that_comes_back_is_normal_before_it_has_heard_anybody(group):
    primary = group.primary()
    group.times.run(20)
    backup = group.restart((primary.slot + 1) % 3)

    found = status(backup)
    assert found.condition is Condition.NORMAL
    assert (found.primary_heard_ms, found.told_op) == (None, None)


def test_a_backup_that_comes_back_is_told_how_much_it_lacks(group):
    primary = group.primary()
    slot = (primary.slot + 1) % 3
    group.desks[slot].is_up = False
    for number in range(5):
        primary.append(b"%d" % number)
        group.times.run(5)
    backup = group.restart(slot)

    while status(backup).told_op is None:
        group.times.run(0.05)

    assert (status(backup).commit_op, status(backup).told_op) == (0, 5)
    group.times.run(20)
    assert (status(backup).commit_op, status(backup).told_op) == (5, 5)
