"""A replica listens on its own address even while the table has another member of its name."""

from __future__ import annotations

import pytest

from fusee import Cluster
from fusee.log.superblock import LogBase, Member, Role, Superblock
from fusee.runtime.backends.replicated import check_identity

TABLE = tuple(
    Member(slot, name, f"127.0.0.1:700{slot}", name.encode() * 16)
    for slot, name in enumerate("abc")
)
OWN = Member(0, "a", "127.0.0.1:7009", b"x" * 16)


@pytest.mark.parametrize("role", [Role.LEARNER, Role.VOTER], ids=["learner", "replaced"])
@pytest.mark.parametrize("said", [OWN.address, TABLE[0].address])
def test_the_address_in_the_code_is_compared_with_the_one_that_counts(role, said, caplog):
    superblock = Superblock(
        bytes(16), OWN.incarnation, LogBase(1, 0), role=role, members=TABLE, outside=(OWN,)
    )
    cluster = Cluster("a", {**{one.name: one.address for one in TABLE}, "a": said})

    check_identity(superblock, cluster)

    warned = [line for line in caplog.messages if "using the member table" in line]
    assert len(warned) == (said != OWN.address)
    assert all(f"a is at {OWN.address} in the group's" in line for line in warned)
