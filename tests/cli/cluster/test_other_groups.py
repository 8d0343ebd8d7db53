"""Commands stay with the intended group when an address now belongs to another one."""

from __future__ import annotations

from msgspec.structs import replace

from fusee.io.wal.bootstrap import BootstrapPoint, new_learner
from fusee.wire.admin_messages import GetStatus
from tests.support.fakes.fake_replicas import staged
from tests.support.fakes.replica_statuses import GROUP, blank, table
from tests.support.groups.clusters import NAMES, found, make_directory


def lead_into(group, other):
    """Let the address of r1 be that of a replica of another group, which is whole."""
    rows = [
        replace(row, address=address)
        for row, address in zip(table(life=1), other.addresses, strict=True)
    ]
    for row in rows:
        own = {"incarnation": row.incarnation, "members": tuple(rows)}
        other.change([row.slot], cluster="payments", group_id=bytes([255] * 16), **own)
    members = list(group.standings[0].members)
    members[1] = replace(members[1], address=other.addresses[0])
    group.change(range(3), members=tuple(members))


def test_a_member_whose_address_is_of_another_group_now_does_not_bring_that_group(fusee):
    with staged() as group, staged() as other:
        lead_into(group, other)

        looked = fusee("cluster", "status", "--seed", group.addresses[0])
        moved = fusee("cluster", "failover", "--yes", "--seed", group.addresses[2])

        asked = [question for _, question in other.asked if not isinstance(question, GetStatus)]
    assert looked.exit_code == 3
    assert looked.stdout.startswith("cluster   orders (9f3c71ab)")
    assert "r1: r0 belongs to group ffffffff" in looked.stdout
    assert moved.exit_code == 5
    assert not asked


def test_a_directory_that_is_named_counts_more_than_the_seeds_of_the_environment(fusee, tmp_path):
    with staged() as other:
        addresses = found(tmp_path)  # A group of which nobody runs.
        asked = ("cluster", "failover", "--yes", "--dir", tmp_path / "a")
        result = fusee(*asked, FUSEE_SEED=other.addresses[0])

        assert not other.asked
    assert result.exit_code == 7
    assert f"connection refused at {addresses['a']}" in result.stderr


def test_a_group_of_which_only_an_empty_directory_answers_is_not_to_be_founded(fusee, tmp_path):
    with staged() as group:
        found(tmp_path, dict(zip(NAMES, group.addresses, strict=True)))
        group.standings[1] = blank(1)
        group.kill(0, 2)
        result = fusee("cluster", "status", "--dir", tmp_path / "a")
    assert "cluster init" not in result.output
    assert result.exit_code == 7
    assert (
        f"r1 answers at {group.addresses[1]}, in status blank, and is not a member" in result.stderr
    )


def test_the_directory_of_who_is_to_join_names_its_group(fusee, tmp_path):
    with staged(size=1) as group:
        learner = new_learner(BootstrapPoint(GROUP), 1, group.standings[0].members, table()[2])
        make_directory(tmp_path / "r2", learner)
        assert fusee("cluster", "status", "--dir", tmp_path / "r2").exit_code == 0
