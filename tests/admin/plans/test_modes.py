"""`grow` and `replace` do not mix engines and servers in one group."""

from __future__ import annotations

import pytest

from fusee.admin.plans.add_learners import CannotJoin
from fusee.admin.plans.grow import slots_of
from fusee.admin.plans.replace import check_old
from fusee.admin.status.evaluate import evaluate_group
from fusee.base.replica_settings import MODE, ReplicaSettings
from tests.support.fakes.replica_statuses import blank, dead, heard, standing

ENGINE, SERVER = ReplicaSettings({MODE: "embedded"}), ReplicaSettings({MODE: "server"})


def check_replacement(new, first, third):
    left = standing(0, settings=first), standing(2, settings=third)
    view = evaluate_group([dead(1), *map(heard, left)])
    check_old(view, view.replicas[1], blank(1, settings=new), is_sure=False)


def test_a_server_does_not_replace_an_engine():
    with pytest.raises(CannotJoin, match="r1 is a server, but each replica of orders is an engine"):
        check_replacement(SERVER, ENGINE, None)


def test_an_engine_does_not_join_a_server():
    view = evaluate_group([heard(standing(0, size=1, settings=SERVER))])

    with pytest.raises(CannotJoin, match="r2 is an engine, but each replica of orders is a server"):
        slots_of(view, [blank(1, settings=SERVER), blank(2, settings=ENGINE)])


@pytest.mark.parametrize(
    "modes",
    [
        (SERVER, SERVER, SERVER),
        (None, SERVER, SERVER),
        (SERVER, None, None),
        (SERVER, ENGINE, SERVER),
    ],
    ids=["the same", "an older replica", "an older group", "a mixed group"],
)
def test_other_replacements_are_accepted(modes):
    assert check_replacement(*modes) is None
