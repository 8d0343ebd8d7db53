"""`fusee cluster shrink` refuses what would leave a weak group, before it asks for any change."""

from __future__ import annotations

import pytest

from fusee.base.format_levels import NEWEST_LEVEL
from fusee.wire.admin_messages import PeerReport, RequestRefusal, Shrink
from tests.support.fakes.fake_replicas import staged


def shrink(fusee, group, names, *options):
    return fusee("cluster", "shrink", "--remove", names, "--seed", group.addresses[0], *options)


@pytest.mark.parametrize(
    ("size", "changes", "names", "code", "text"),
    [
        (5, {}, "r3", 2, "name two different replicas"),
        (5, {}, "r3,r3", 2, "name two different replicas"),
        (5, {}, "r2,r3,r4", 2, "name two different replicas"),
        (5, {}, "r3,x", 9, "has no replica 'x'"),
        (3, {}, "r1,r2", 5, "only a group of five can shrink"),
        (3, {}, "x,y", 5, "only a group of five can shrink"),
        (5, {"is_full": True}, "r3,r4", 5, "r0 would stay, but has a full disk"),
    ],
)
def test_a_change_that_cannot_work_is_refused(fusee, size, changes, names, code, text):
    with staged(size) as group:
        group.change(range(size), **{"format_level": NEWEST_LEVEL} | changes)

        result = shrink(fusee, group, names)

    assert (result.exit_code, text in result.stderr) == (code, True)
    assert not any(isinstance(question, Shrink) for _, question in group.asked)


def test_replicas_that_stay_must_reach_each_other(fusee):
    with staged(5) as group:
        group.change(range(5), format_level=NEWEST_LEVEL)
        peers = tuple(PeerReport(slot, is_connected=slot != 1, heard_ms=4) for slot in (1, 2, 3, 4))
        group.change([0], peers=peers)

        result = shrink(fusee, group, "r3,r4")

    assert result.exit_code == 5
    assert "r0 would stay, but has no connection to r1" in result.stderr
    assert not any(isinstance(question, Shrink) for _, question in group.asked)


def test_a_drained_replica_does_not_count_as_staying(fusee):
    with staged(5) as group:
        group.change(range(5), format_level=NEWEST_LEVEL)
        group.change([0], is_drained=True)

        result = shrink(fusee, group, "r3,r4")

    assert result.exit_code == 5
    assert "r0 would stay, but is drained" in result.stderr


def test_a_member_that_does_not_catch_up_is_named(fusee):
    with staged(5) as group:
        group.change(range(5), format_level=NEWEST_LEVEL)
        group.on_question = lambda slot, question: RequestRefusal("not_near", "r2 is far behind")

        result = shrink(fusee, group, "r3 r4")

    assert result.exit_code == 6
    assert "r3 and r4 are not removed yet: r2 is far behind" in result.stderr
