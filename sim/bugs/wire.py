"""Deliberate bugs in `fusee.wire`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="lost_directory_let_in",
        description="A replica is admitted by its slot, whichever directory it has (L-1, L-2).",
        module="fusee.wire.hello",
        fragment="    if member is not None and not is_later and member.incarnation != incarnation:\n",
        instead="    if member is not None and not is_later and not incarnation:\n",
        level="cluster",
        scenario="lost_directories_are_not_let_in",
        failure="B loses its directory and returns with an empty one under the same identity. It elects an empty log with C, and the acks of its lost directory still count.",
    ),
    Bug(
        name="slots_compared_across_epochs",
        description="A member that has missed a shrink refuses callers that know its new slot (M-14).",
        module="fusee.wire.hello",
        fragment="hello.wants != me.slot and hello.wants_incarnation != me.incarnation:",
        instead="hello.wants != me.slot:",
        level="members",
        scenario="a_renumbered_member_returns_late",
    ),
)
