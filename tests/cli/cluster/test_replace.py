"""`fusee cluster replace` reports success only when done, and replaces only the named member."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fusee.cli.cluster.learners import POLL_S
from fusee.wire.admin_messages import Replace, Replaced, ReplicaCondition, RequestRefusal
from tests.support.fakes.fake_replicas import staged
from tests.support.fakes.replica_statuses import GROUP, blank


def run(fusee, group, name, address, *options):
    seed = ("--seed", group.addresses[0])
    return fusee("cluster", "replace", name, "--with", address, *seed, *options)


def put(group, slot, **changes):
    """Let the group be in its next epoch, with another member in a slot."""
    first = group.standings[0]
    members = [replace(one, **changes) if one.slot == slot else one for one in first.members]
    group.change(range(3), epoch=first.epoch + 1, members=tuple(members))
    group.change([slot], **changes)


def test_a_founder_on_its_own_directory_has_replaced_nobody(fusee):
    with staged() as group:
        result = run(fusee, group, "r1", group.addresses[1], "--yes")
    assert result.exit_code == 5
    assert "r1 already has data or another reservation (its status is normal)" in result.stderr


def test_a_replacement_by_one_of_another_name_is_found_done(fusee):
    with staged() as group:
        put(group, 2, name="r7", incarnation=b"another disk....")
        again = run(fusee, group, "r2", group.addresses[2])
        other = run(fusee, group, "r1", group.addresses[2], "--yes")
    assert (again.exit_code, other.exit_code) == (0, 5)
    assert again.stdout == f"replaced: r7 at {group.addresses[2]} is a member since epoch 2\n"
    assert "r7 was a member already; nothing was changed" in again.stderr


def learning(group, slot):
    """Let a learner answer at the address of a member; return how the member stood."""
    member = group.standings[slot]
    own = {"group_id": GROUP, "incarnation": b"the learner's..."}
    group.standings[slot] = replace(blank(slot), status=ReplicaCondition.LEARNER, slot=slot, **own)
    return member


@pytest.mark.parametrize(
    ("is_replaced", "text"), [(True, "r2 was replaced meanwhile"), (False, "is an active member")]
)
def test_who_has_the_place_at_the_second_attempt_keeps_it(fusee, is_replaced, text):
    with staged() as group:
        member = learning(group, 2)

        def answer(slot, question):
            if group.standings[2].members:
                return Replaced(question.epoch)
            group.standings[2] = member
            if is_replaced:
                put(group, 2, incarnation=b"another disk....")
            return RequestRefusal("other_epoch" if is_replaced else "not_leading", "look again")

        group.on_question = answer
        result = run(fusee, group, "r2", group.addresses[2], *["--yes"] * is_replaced)
    assert (result.exit_code, text in result.stderr) == (5, True)
    assert sum(isinstance(question, Replace) for _, question in group.asked) == 1


def test_a_primary_that_takes_no_call_is_asked_again_only_after_a_pause(fusee):
    pauses = 6
    with staged() as group:
        put(group, 0, address="127.0.0.1:1")  # As a seed it is still seen to lead.
        learning(group, 2)
        result = run(fusee, group, "r2", group.addresses[2], "--timeout", pauses * POLL_S)
    assert result.exit_code == 6
    looks = sum(slot == 0 for slot, _ in group.asked)
    assert looks <= pauses + 2
