"""Quorum sizes for groups of 1, 3 and 5 members.

With f = (N - 1) / 2, the commit, view change and nack quorums are all f + 1. A group never has an
even size, because a single batch both removes the old member and adds its replacement.
"""

from collections.abc import Collection

from fusee.base.ids import OpNumber

GROUP_SIZES = (1, 3, 5)


def quorum_size(members: int) -> int:
    """Return f + 1 for a group of `members`."""
    assert members in GROUP_SIZES, f"a group has 1, 3 or 5 members, not {members}"
    return members // 2 + 1


def quorum_op(durable_ops: Collection[OpNumber], quorum: int) -> OpNumber:
    """Return the highest op that at least `quorum` members hold durably (rule N-2).

    The primary's disk counts like any other, so that a slow primary disk does not slow the group.
    """
    if len(durable_ops) < quorum:
        return OpNumber(0)
    return sorted(durable_ops, reverse=True)[quorum - 1]
