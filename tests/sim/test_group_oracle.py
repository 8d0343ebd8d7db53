"""The oracle decides from the disks whether a group must make progress."""

from __future__ import annotations

from itertools import count, islice

import pytest

from fusee.log.batch import build_batch
from fusee.log.superblock import BatchId, UncertainOps
from fusee.testing.world.outcome import SeedVerdict
from fusee.vr.checkpoint.store_duties import Made
from fusee.vr.messages import NOTHING
from sim.levels import protocol
from sim.protocol.disk import GROUP, Frame, MemberDisk
from sim.protocol.oracle import stop_op
from sim.protocol.store import checkpoint_at

BATCH = build_batch(GROUP, 1, 1, 1, NOTHING.hash, 0, 0, [(0, b"a")])
UNDECIDED = [NOTHING.hash]
DECIDED = [NOTHING.hash, BATCH.hash]


def disk_with(batch: str) -> MemberDisk:
    """Return a disk of log view 1 that was opened since its only batch came to be so."""
    disk = MemberDisk(view=1, log_view=1, frames=[] if batch == "absent" else [Frame(BATCH)])
    if batch == "damaged":
        disk.rot(1)
    elif batch == "unreadable":
        disk.rot_end()
    elif batch == "stored":
        disk.store.carry_out(Made(checkpoint_at(BATCH)))
        disk.trim(1)
    disk.boot()
    return disk


@pytest.mark.parametrize(
    ("copies", "decided", "op"),
    [
        ("whole damaged unreadable", DECIDED, None),
        ("stored damaged damaged", DECIDED, None),
        ("damaged damaged absent", DECIDED, 1),
        ("damaged absent absent", UNDECIDED, None),
        ("damaged unreadable absent", UNDECIDED, 1),
        ("unreadable unreadable absent", UNDECIDED, 1),
        ("damaged unreadable absent absent absent", UNDECIDED, None),
    ],
)
def test_a_group_stops_only_for_a_lost_batch_that_a_quorum_may_have_held(copies, decided, op):
    assert stop_op([disk_with(batch) for batch in copies.split()], decided) == op


@pytest.mark.parametrize(("decided", "op"), [(DECIDED, None), (UNDECIDED, 1)])
def test_a_committed_batch_that_is_kept_as_a_candidate_is_not_lost(decided, op):
    disks = [disk_with("damaged"), disk_with("damaged"), disk_with("absent")]

    assert stop_op(disks, decided, {BatchId(1, BATCH.hash)}) == op


def test_what_a_later_view_began_without_stops_nobody():
    disks = [disk_with("damaged"), disk_with("unreadable"), MemberDisk(view=2, log_view=2)]

    assert stop_op(disks, UNDECIDED) is None


@pytest.mark.slow
def test_seeds_beyond_the_promise_are_clean_and_end_in_each_of_the_three_ways():
    seeds = islice(filter(protocol.is_beyond, count()), 30)

    outcomes = [protocol.run_seed(seed, protocol.Options()) for seed in seeds]

    assert [outcome for outcome in outcomes if outcome.verdict is not SeedVerdict.CLEAN] == []
    hurt, stops = "beyond:damaged", {"beyond:lost", "beyond:undecided"}
    ends = {tuple(stops.intersection(one.marks)) for one in outcomes if hurt in one.marks}
    assert ends == {(), ("beyond:lost",), ("beyond:undecided",)}
    assert any("beyond:long-end" in outcome.marks for outcome in outcomes)


def test_a_batch_in_doubt_is_known_by_an_older_log_that_has_the_start_of_the_view():
    second = build_batch(GROUP, 1, 1, 2, BATCH.hash, 0, 0, [(0, b"b")])
    older = MemberDisk(view=2, log_view=1, frames=[Frame(BATCH), Frame(second)])
    older.rot(1)
    newest = MemberDisk(view=2, log_view=2, vouch=older.id_at(2), unknown=UncertainOps(1, 2, 2))

    assert stop_op([older, newest, MemberDisk()], UNDECIDED) == 1


def test_where_nothing_names_a_batch_that_a_view_began_with_any_older_one_may_be_it():
    newest = MemberDisk(
        view=2, log_view=2, vouch=BatchId(2, b"2" * 16), unknown=UncertainOps(1, 2, 2)
    )

    assert stop_op([disk_with("damaged"), newest, MemberDisk()], UNDECIDED) == 1
