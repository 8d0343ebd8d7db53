"""The next step towards a wanted list of members never risks data."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fusee.admin.plans.add_learners import CannotJoin
from fusee.admin.plans.reconcile import Change, Wait, next_step
from fusee.admin.status.evaluate import evaluate_group
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.wire.admin_messages import PeerReport, StatusReply
from tests.support.fakes.replica_statuses import GROUP, blank, dead, heard, standing, table

ROWS = table(5)


def listed(size):
    return {one.name: one.address for one in ROWS[:size]}


def members(*slots, size=3):
    return [standing(slot, size=size, view=15, format_level=NEWEST_LEVEL) for slot in slots]


def empty(slot, /, **changes):
    return replace(blank(0, name=ROWS[slot].name, address=ROWS[slot].address), **changes)


def step(wanted, *found):
    asked = [heard(one) if isinstance(one, StatusReply) else one for one in found]
    return next_step(evaluate_group(asked, group_id=GROUP), asked, wanted)


def test_a_group_with_the_wanted_members_needs_nothing():
    assert step(listed(3), *members(0, 1, 2)) is None


@pytest.mark.parametrize(
    ("size", "found", "action", "names"),
    [
        (3, [*members(0, 1), empty(2)], "replace", "r2"),
        (3, [*members(0, 1), empty(2, group_id=GROUP, slot=2, status="learner")], "replace", "r2"),
        (5, [*members(0, 1, 2), empty(3), empty(4)], "grow", "r3 r4"),
        (5, [*members(0, 1), empty(2), empty(3), empty(4)], "replace", "r2"),
        (
            5,
            [*members(0, size=1), *map(empty, (1, 2, 3)), empty(4, group_id=GROUP)],
            "grow",
            "r4 r1",
        ),
        (3, members(0, 1, 2, 3, 4, size=5), "shrink", "r3 r4"),
        (3, [*members(0, 1, 2, size=5), empty(3), dead(4)], "shrink", "r3 r4"),
        (3, [*members(0, 1, 3, 4, size=5), empty(2)], "replace", "r2"),
    ],
)
def test_a_lost_member_is_replaced_before_the_size_changes(size, found, action, names):
    assert step(listed(size), *found) == Change(action, tuple(names.split()))


@pytest.mark.parametrize(
    ("size", "found", "text", "is_table_right"),
    [
        (3, [*members(0, 1), dead(2)], "r2: connection refused", True),
        (3, [*members(0, 1), heard(empty(4), ROWS[2].address)], "r2: r4 answers at", True),
        (3, [*members(0), empty(1), dead(2)], "no quorum", False),
        (3, [empty(0), dead(1), dead(2)], "r1: connection refused", False),
        (5, [*members(0, 1, 2), empty(3), dead(4)], "r4: connection refused", False),
        (3, [*members(0, 1, 3, 4, size=5), dead(2)], "r2 would stay", False),
    ],
)
def test_a_replica_that_is_down_is_waited_for(size, found, text, is_table_right):
    wait = step(listed(size), *found)

    assert isinstance(wait, Wait)
    assert (text in wait.text, wait.is_table_right) == (True, is_table_right)


FORMER = standing(3, size=5, epoch=0, status="barred")
RESERVED = empty(2, group_id=GROUP, slot=2, incarnation=ROWS[2].incarnation)
SAW_A_COPY = standing(1, view=15, peers=(PeerReport(2, fault="an older copy"),))


@pytest.mark.parametrize(
    ("wanted", "found", "text"),
    [
        (listed(3), [empty(0), empty(1), empty(2)], "this command creates none"),
        (listed(3), [*members(0), empty(1), empty(2)], "may lack acknowledged data"),
        (listed(5), [*members(0), *map(empty, (1, 2, 3, 4))], "may lack acknowledged data"),
        (listed(3), [*members(0, 1), RESERVED], "repeat fusee cluster init"),
        (listed(3), [*members(0), SAW_A_COPY, dead(2)], "older copy of its directory"),
        (listed(5), [*members(0, 1, 2), FORMER, empty(4)], "directory of a former member"),
        (listed(1), members(0, 1, 2), "cannot shrink to one"),
        (listed(2) | {"r3": ROWS[3].address}, [*members(0, 1, 2), empty(3)], "also drops r2"),
        (listed(2) | {"r2": ROWS[3].address}, [*members(0, 1, 2), dead(3)], "set-address r2="),
        (
            listed(3),
            [*members(0, 1), heard(empty(2, address="other:1"), ROWS[2].address)],
            "configured with the address other:1",
        ),
    ],
)
def test_what_needs_an_operator_is_refused(wanted, found, text):
    with pytest.raises(CannotJoin, match=text):
        step(wanted, *found)
