"""A clock that disagrees with the others is named in one warning until it agrees again."""

from __future__ import annotations

import pytest

from fusee.node.group_clock import ClockSkewMonitor
from tests.node.groups import MS, Group

MINUTE_US = 60_000_000


@pytest.fixture
def primary():
    found = Group().primary()
    found.group.times.run(20)
    return found


def test_a_clock_that_is_apart_is_warned_of_once(primary, caplog):
    state, watch = primary.node.replica.state, ClockSkewMonitor(primary.node.replica.state)
    watch.tick(0)
    assert not caplog.messages
    state.clock_us += MINUTE_US
    watch.tick(0)
    watch.tick(999 * MS)
    assert not caplog.messages
    for now_ms in range(1_000, 3_000, 100):
        watch.tick(now_ms * MS)
    name = state.table.members[primary.slot].name
    (said,) = caplog.messages
    assert f"the clock of replica {name} is 60.0 s ahead of those of its group" in said

    state.clock_us -= MINUTE_US
    watch.tick(3_000 * MS)
    state.clock_us -= MINUTE_US
    watch.tick(3_000 * MS)
    watch.tick(4_000 * MS)
    assert "60.0 s behind" in caplog.messages[1]


def test_a_primary_tells_operators_how_clocks_stand_and_backups_do_not(primary):
    status = primary.node.tracker.status()
    assert status.clock_ms == 0
    assert all(abs(peer.clock_ms) < 1 for peer in status.peers)
    backup = primary.group.desks[(primary.slot + 1) % 3]
    told = backup.node.tracker.status()
    assert {told.clock_ms, *(peer.clock_ms for peer in told.peers)} == {None}
