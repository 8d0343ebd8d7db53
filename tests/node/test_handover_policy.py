"""When a primary lets another replica lead, and which one it chooses (GN-8, GN-10)."""

from __future__ import annotations

import pytest

from fusee.base.deploy_verdict import CHECKING_S, DeployRank
from fusee.engine.commit_log import PrimaryRole
from fusee.node.handover_policy import HANDOVER_INTERVAL_NS, HUNG_NS, OUTREACHED_NS
from tests.node.groups import MS, Desk, Group


def ahead_of_its_disk(group: Group) -> tuple[Desk, list]:
    """Return a primary that may order nothing more (N-8), and the duties that its disk owes."""
    group.connect()
    primary, owed = group.primary(), []
    group.times.run(100)
    primary.storage.submit = lambda duty, on_done: owed.append((duty, on_done))
    for _ in range(primary.node.replica.state.limits.lag_batches + 2):
        primary.append(b"work")
        group.times.run(1)
    assert primary.commit_log.uncommitted
    assert fitter_after(group, primary, 0) is None
    return primary, owed


def fitter_after(group: Group, primary: Desk, span_ns: int) -> int | None:
    """Look as each tick does, before and after."""
    primary.node.handover_policy.healthier_successor()
    group.times.run(span_ns / MS)
    return primary.node.handover_policy.healthier_successor()


def test_the_others_go_on_without_a_primary_whose_disk_hangs():
    group = Group()
    old, _ = ahead_of_its_disk(group)

    slot = fitter_after(group, old, HUNG_NS)
    assert slot is not None
    old.node.hand_over(slot)
    new = group.primary(but=old.slot)
    ticket = new.append(b"more")
    group.times.run(20)

    assert new.commit_log.committed == ticket


def test_a_disk_that_gets_on_keeps_the_lead_however_far_behind_it_is():
    group = Group()
    primary, owed = ahead_of_its_disk(group)
    assert fitter_after(group, primary, HUNG_NS // 2) is None

    duty, on_done = owed.pop(0)
    primary.storage.disk.apply(duty)
    on_done(None)

    assert fitter_after(group, primary, HUNG_NS * 3 // 4) is None
    assert not primary.node.replica.can_propose


def test_a_primary_chooses_a_drained_successor_only_if_no_other_is_fit():
    group = Group()
    group.connect()
    primary = group.primary()
    drained, other = (group.desks[(primary.slot + step) % 3] for step in (1, 2))
    drained.node.replica.state.is_drained = True
    group.times.run(1_000)
    assert primary.node.handover_policy.best() == other.slot

    other.node.replica.state.is_unfit = True
    group.times.run(1_000)
    assert primary.node.handover_policy.best() == drained.slot


def test_a_drained_replica_that_had_to_lead_hands_over_once_another_is_not_drained():
    group = Group()
    group.connect()
    old = group.primary()
    for desk in group.desks:
        desk.node.replica.state.is_drained = True
    old.node.hand_over(None)
    group.times.run(1_000)
    primary = group.primary()
    assert fitter_after(group, primary, HANDOVER_INTERVAL_NS) is None

    other = group.desks[(primary.slot + 2) % 3]
    other.node.replica.state.is_drained = False
    group.times.run(1_000)
    assert primary.node.handover_policy.healthier_successor() == other.slot


def test_a_primary_that_is_drained_waits_for_the_command_and_its_grace_period():
    group = Group()
    group.connect()
    primary = group.primary()
    primary.node.replica.state.is_drained = True

    assert fitter_after(group, primary, HANDOVER_INTERVAL_NS) is None


def lacking_code(*counts: int) -> tuple[Group, Desk, Desk, Desk]:
    """Return a group, its primary, and the next two in line, which lack this many versions."""
    group = Group()
    group.connect()
    primary = group.primary()
    first, second = (group.desks[(primary.slot + step) % 3] for step in (1, 2))
    for desk, count in zip((first, second), counts, strict=True):
        desk.node.replica.state.missing_code_count = count
    group.times.run(1_000)
    return group, primary, first, second


@pytest.mark.parametrize(("counts", "step"), [((1, 0), 2), ((2, 1), 2), ((1, 1), 1)])
def test_a_primary_prefers_the_successor_that_lacks_the_least_code(counts, step):
    _, primary, _, _ = lacking_code(*counts)

    assert primary.node.handover_policy.best() == (primary.slot + step) % 3


@pytest.mark.parametrize("is_disconnected", [False, True])
@pytest.mark.parametrize(("counts", "step"), [((1, 0), 2), ((1, 1), 1)])
def test_after_a_failure_the_replica_with_more_code_leads(counts, step, is_disconnected):
    group, old, *others = lacking_code(*counts)

    group.isolate(old.slot)
    for desk in others if is_disconnected else ():
        desk.node.on_disconnected(old.slot)

    assert group.primary(but=old.slot).slot == (old.slot + step) % 3


def test_a_replica_without_the_code_stays_primary_if_it_was_chosen():
    group, old, chosen, _ = lacking_code(1, 0)

    old.node.hand_over(chosen.slot)
    group.times.run(1_000)

    assert group.primary() is chosen
    assert fitter_after(group, chosen, HANDOVER_INTERVAL_NS) is None


def test_a_primary_hands_over_for_code_that_it_lacks_only_since_it_was_chosen():
    group, old, chosen, third = lacking_code(1, 0)
    old.node.hand_over(chosen.slot)
    group.times.run(1_000)
    policy = chosen.node.handover_policy
    assert policy.successor_with_code() is None

    chosen.node.replica.state.missing_code_count = 2

    assert policy.successor_with_code() in (old.slot, third.slot)


def test_a_rollback_ends_without_the_code_although_the_drained_primary_has_it():
    group, old, first, _ = lacking_code(1, 1)
    old.node.replica.state.is_drained = True

    old.node.hand_over(None)
    group.times.run(1_000)

    assert group.primary() is first


def test_a_silent_member_is_no_successor_although_its_connection_is_open():
    group, primary, first, second = lacking_code(0, 0)

    group.cut.add((first.slot, primary.slot))
    group.times.run(1_500)

    assert primary.node.handover_policy.best() == second.slot


@pytest.mark.parametrize(
    ("ranks", "steps_ahead"),
    [((0, 0), 1), ((2, 0), 2), ((2, 1), 2), ((2, 2), 1)],
    ids=["both passed", "failed and passed", "failed and checking", "both failed"],
)
def test_a_hung_primary_hands_over_to_the_best_verdict_that_there_is(ranks, steps_ahead):
    group = Group()
    group.connect()
    primary = group.primary()
    for step, rank in enumerate(ranks, start=1):
        group.desks[(primary.slot + step) % 3].node.replica.state.deploy_rank = rank
    group.times.run(1_000)

    primary.node.handover_policy.hang = "the application hangs"

    assert primary.node.handover_policy.healthier_successor() == (primary.slot + steps_ahead) % 3


def test_a_hung_primary_stays_if_no_other_replica_responds():
    group = Group()
    group.connect()
    primary = group.primary()
    for desk in group.desks:
        desk.node.replica.state.is_unfit = True
    group.times.run(1_000)

    primary.node.handover_policy.hang = "the application hangs"

    assert fitter_after(group, primary, HANDOVER_INTERVAL_NS) is None


@pytest.mark.parametrize(
    "handicap", ["is_drained", "is_unfit", "is_full", "deploy_rank", "missing_code_count"]
)
def test_a_better_connected_backup_takes_over_only_without_a_handicap(handicap):
    group = Group()
    group.connect()
    primary = group.primary()
    policy, backup = primary.node.handover_policy, group.desks[primary.slot - 1].node.replica.state
    backup.reach, kind = 2, type(getattr(backup, handicap))
    chosen = []

    for value in (1, 0):
        setattr(backup, handicap, kind(value))
        group.times.run(300)
        assert policy.better_connected_successor() is None
        group.times.run(OUTREACHED_NS / MS)
        chosen.append(policy.better_connected_successor())

    assert [one and one[0] for one in chosen] == [None, backup.slot]


@pytest.mark.parametrize("does_connect", [True, False])
def test_a_new_unchecked_replica_waits_for_a_member_that_it_has_not_heard(does_connect):
    group = Group()
    group.connect()
    good = group.primary()
    group.isolate(good.slot)
    new = [group.restart((good.slot + step) % 3) for step in (1, 2)]
    states = [desk.node.replica.state for desk in new]
    for desk, other in (new, new[::-1]):
        desk.node.replica.state.deploy_rank = DeployRank.CHECKING
        desk.node.on_connected(other.slot)
    for _ in range(5_000):
        if any(state.is_normal and state.is_primary for state in states):
            break
        group.times.run(1)
    group.times.run(20)

    if does_connect:
        group.cut.clear()
        group.connect()
    group.times.run(400 if does_connect else (CHECKING_S + 1) * 1000)

    has_led = any(isinstance(told, PrimaryRole) for desk in new for told in desk.told)
    assert has_led != does_connect
    assert isinstance(good.commit_log.role, PrimaryRole) or not does_connect
