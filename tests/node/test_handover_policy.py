"""When a primary lets another replica lead, and which one it chooses (GN-8, GN-10)."""

from __future__ import annotations

from fusee.node.handover_policy import HANDOVER_INTERVAL_NS, HUNG_NS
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
