"""`fusee cluster replace` says done only of what is done, and takes only the place it was to."""

from __future__ import annotations

from msgspec.structs import replace

from tests.support.desks import staged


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
    assert "r1 is in status normal, and not blank" in result.stderr


def test_a_replacement_by_one_of_another_name_is_found_done(fusee):
    with staged() as group:
        put(group, 2, name="r7", incarnation=b"another disk....")
        again = run(fusee, group, "r2", group.addresses[2])
        other = run(fusee, group, "r1", group.addresses[2], "--yes")
    assert (again.exit_code, other.exit_code) == (0, 5)
    assert again.stdout == f"replaced: r7 at {group.addresses[2]} is a member since epoch 2\n"
    assert "r7 was a member already; nothing was changed" in again.stderr
