"""The right to act follows the shortest silence timeout that a member has announced (N-15)."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fusee.base.errors import DirectoryRefused
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.log.superblock import BatchId, MemberWatermark
from fusee.vr.announcements import on_introduction
from fusee.vr.messages import EpochBegun, Introduction
from fusee.vr.ready import Ready
from fusee.vr.reconfig.epochs import on_other_epoch
from fusee.vr.state import MS, Limits, ProtocolTiming, ReplicaState
from sim.protocol.disk import MemberDisk

DEFAULT_NS = ProtocolTiming().quorum_ns


def member(level: int) -> ReplicaState:
    state = MemberDisk().replica_state(0, 3, Limits())
    return replace(state, timing=ProtocolTiming(), table=replace(state.table, format_level=level))


def introduce(state: ReplicaState, slot: int, **announced: int) -> None:
    own = MemberWatermark(state.table.members[slot].incarnation)
    on_introduction(state, Introduction(1, 0, own, "", **announced))


def test_at_a_later_level_only_announced_timeouts_shorten_the_right():
    state = member(level=2)
    assert state.quorum_ns == DEFAULT_NS

    introduce(state, 1, silence_ns=5000 * MS)
    assert state.quorum_ns == DEFAULT_NS

    introduce(state, 2, silence_ns=300 * MS)
    assert state.quorum_ns == 200 * MS


def test_a_replica_stops_rather_than_enter_an_epoch_whose_level_it_cannot_read():
    state = member(level=1)
    later = EpochBegun(2, 1, state.table.members, BatchId(1), NEWEST_LEVEL + 1)

    with pytest.raises(DirectoryRefused, match="Upgrade Fusee on this replica"):
        on_other_epoch(state, 1, later, 0, Ready())

    assert state.epoch == 1
