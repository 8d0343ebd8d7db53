"""Recovery is allowed only for a lost quorum, and uses the newest available log."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fusee.admin.plans.recover import CannotRecover, plan_recovery
from fusee.admin.status.replies import NoReply, PollFailure, Reply
from fusee.io.wal.read_only import read_replica_log
from fusee.log.superblock import Checkpoint, Role
from fusee.vr.messages import NOTHING
from fusee.wire.admin_messages import ReplicaCondition
from tests.support.fakes.replica_statuses import heard, standing
from tests.support.groups.members import MEMBERS, MemberLog, chain, id_of, member_device
from tests.support.logs import GROUP, filled

BATCHES = chain(NOTHING, 9)


def left(slot: int, view: int = 2, count: int = 9, rots: int = 0):
    """The directory of a member whose log is of a view, with one batch that cannot be read."""
    log = MemberLog(member_device(slot))
    log.promise(view, 0)
    log.install(view, NOTHING, BATCHES[:count])
    log.promise(view, view, id_of(BATCHES[count - 1]))
    log.seal()
    if rots:
        log.rot(rots)
    return read_replica_log(log.device)


def told(log, start_op: int = 9, epoch: int = 2):
    """The same directory, which has heard of a later epoch and taken nothing of its log."""
    start = id_of(chain(NOTHING, start_op)[-1])
    log.superblock = replace(log.superblock, epoch=epoch, epoch_start=start, epoch_view=7)
    return log


def silent(slot: int, trouble: PollFailure = PollFailure.CONNECTION_REFUSED) -> NoReply:
    return NoReply(MEMBERS[slot].address, trouble, f"{MEMBERS[slot].address}: {trouble}", 3)


def running(slot: int, *, view: int = 2, op: int = 9, **changes) -> Reply:
    said = standing(slot, view=view, op=op)
    own = {"incarnation": MEMBERS[slot].incarnation, "address": MEMBERS[slot].address}
    return heard(replace(said, group_id=GROUP, members=MEMBERS, **own, **changes))


def test_what_is_kept_and_what_is_not_is_said_before():
    found = plan_recovery({"here": left(1)}, [silent(0), silent(2, PollFailure.NO_ANSWER)])
    assert (found.best, found.last_op, found.last_us) == ("here", 9, 9_000)
    assert (found.commit_op, found.commit_us) == (8, 8_000)
    assert found.missing == ("m0: m0:7001: connection_refused", "m2: m2:7001: no_answer")
    assert found.damaged_op is None
    assert not found.is_end_unclear


def test_what_only_a_checkpoint_holds_is_kept_and_has_its_time():
    log = left(1, rots=9)
    log.log.cover(9)
    checkpoint = Checkpoint(9, BATCHES[8].hash, ts_us=9_000)
    log.superblock = replace(log.superblock, checkpoint=checkpoint)
    found = plan_recovery({"here": log}, [])
    assert (found.last_op, found.last_us, found.damaged_op) == (9, 9_000, None)


@pytest.mark.parametrize("asked", [[running(2)], [running(2, is_leading=True), silent(0)]])
def test_a_group_that_can_have_its_quorum_is_not_given_up(asked):
    with pytest.raises(CannotRecover, match="m1 and m2 are 2 of 3, which is enough"):
        plan_recovery({"here": left(1)}, asked)


def test_two_directories_of_three_are_a_quorum_too():
    with pytest.raises(CannotRecover, match="is not lost: m0 and m1"):
        plan_recovery({"one": left(1), "other": left(0)}, [])


def test_a_barred_directory_makes_no_quorum():
    barred = left(0, count=4)
    barred.superblock = replace(barred.superblock, role=Role.BARRED)
    assert plan_recovery({"sound": left(1), "barred": barred}, [silent(2)]).best == "sound"


def test_a_quorum_that_cannot_read_what_it_has_decided_is_lost():
    rotten = {"one": left(1, rots=5), "other": left(0, rots=5)}
    found = plan_recovery(rotten, [silent(2)])
    assert (found.last_op, found.commit_op, found.damaged_op) == (4, 4, 5)
    with pytest.raises(CannotRecover, match="is not lost"):
        plan_recovery({"one": left(1, rots=5), "other": left(0)}, [silent(2)])
    with pytest.raises(CannotRecover, match="is not lost"):
        plan_recovery(rotten, [running(2)])


def test_a_replica_that_has_copied_nothing_makes_no_empty_group():
    log = read_replica_log(MemberLog(member_device()).device)
    log.superblock = replace(log.superblock, role=Role.LEARNER)
    with pytest.raises(CannotRecover, match="had not joined"):
        plan_recovery({"here": log}, [silent(0), silent(2)])


def test_two_copies_of_one_directory_are_one():
    copies = {"old": left(1, count=4), "new": left(1)}
    assert plan_recovery(copies, []).best == "new"


def test_a_log_that_has_only_heard_of_an_epoch_is_not_of_it():
    copies = {"told": told(left(1, count=8), 12), "longer": left(1)}
    assert plan_recovery(copies, []).best == "longer"
    copies = {"told": told(left(1, view=3, count=8), 12), "longer": left(1)}
    assert plan_recovery(copies, []).best == "told", "its view counts in the epoch that it is of"


def test_a_log_is_of_an_epoch_if_it_has_the_very_batch_that_began_it():
    assert plan_recovery({"old": left(1, view=3), "told": told(left(1))}, []).best == "told"
    astray = told(left(1))
    astray.superblock = replace(astray.superblock, epoch_start=id_of(chain(NOTHING, 9, mark=1)[8]))
    assert plan_recovery({"astray": astray, "old": left(1, view=3)}, []).best == "old"


def test_no_log_goes_on_that_ends_before_what_another_knows_to_be_decided():
    assert plan_recovery({"short": left(1, view=3, count=4), "long": left(1)}, []).best == "long"


def test_the_newest_table_says_who_is_a_member_whichever_log_goes_on():
    lagging = told(left(0, count=4), 12)
    members = (MEMBERS[0], replace(MEMBERS[1], incarnation=b"n" * 16), MEMBERS[2])
    lagging.superblock = replace(lagging.superblock, members=members)
    found = plan_recovery({"lagging": lagging, "replaced": left(1)}, [])
    assert (found.best, found.epoch, found.members) == ("replaced", 2, members)


def test_who_cannot_help_does_not_count_unless_its_log_is_newer():
    barred = running(2, status=ReplicaCondition.BARRED)
    assert plan_recovery({"here": left(1)}, [barred]).missing == (
        "m2: it is still running in the old group: stop it",
    )
    newer = running(2, view=3, op=4, status=ReplicaCondition.STOPPED)
    with pytest.raises(
        CannotRecover, match=r"r2 is running, and its log is newer \(view 3, op 4\)"
    ):
        plan_recovery({"here": left(1)}, [newer])


@pytest.mark.parametrize("trouble", [PollFailure.NOT_AUTHORISED, PollFailure.HUNG_UP])
def test_a_member_that_may_be_there_must_be_asked(trouble):
    with pytest.raises(CannotRecover, match="may be running, but its status cannot be read"):
        plan_recovery({"here": left(1)}, [silent(2, trouble)])


def test_who_is_of_no_group_or_another_has_no_say():
    alone, strange = read_replica_log(filled(3).device), left(0, count=1)
    with pytest.raises(CannotRecover, match="a standalone engine"):
        plan_recovery({"here": alone}, [])
    strange.superblock = replace(strange.superblock, group_id=b"x" * 16)
    with pytest.raises(CannotRecover, match="there belongs to a different group than here"):
        plan_recovery({"here": left(1), "there": strange}, [])
    assert plan_recovery({"here": left(1)}, [heard(standing(2, view=9))]).best == "here"
