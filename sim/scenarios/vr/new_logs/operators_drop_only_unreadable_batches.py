"""An operator's decision ends a log only at a batch of which no copy can be read (V-14)."""

from __future__ import annotations

from fusee.vr.log_selection import UndecidedBatch
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    _give_up_what_nobody_can_read(play)
    _keep_what_somebody_has(play)


def _give_up_what_nobody_can_read(play: ProtocolHarness) -> None:
    """One member had a batch and cannot read it, one never had it, one is dead."""
    leader = play.lead()
    other, dead = play.others(leader)
    play.decide(leader)
    play.isolate(leader)
    play.order(leader)
    play.settle()
    play.crash(leader)
    play.crash(dead)
    play.members[leader].disk.rot(2)
    play.start(leader)
    play.mend()
    play.pass_time(2_000)
    play.expect(play.leader() is None, "a member is primary without knowing the end of the log")
    opened = [play.members[slot].state.undecided for slot in (leader, other)]
    found = next((one for one in opened if one is not None), None)
    play.expect(found is not None and found.op == 2, "no member identifies the batch")
    assert found is not None
    for slot in (leader, other):
        play.members[slot].give_up(found)
    play.decide(play.lead())
    play.start(dead)
    play.pass_time(2_000)


def _keep_what_somebody_has(play: ProtocolHarness) -> None:
    """The word comes to a member that then hears of somebody who has the batch."""
    leader = play.lead()
    size = len(play.members)
    witness, absent = (leader + 1) % size, (leader + 2) % size
    play.isolate(absent)
    play.decide(leader)
    op = play.members[leader].state.head_op
    known = play.members[leader].state.head_hash
    play.crash(leader)
    play.crash(witness)
    play.members[witness].disk.rot(op)
    play.mend()
    play.start(witness)
    state = play.members[absent].state
    while state.is_normal or state.primary != witness:
        play.pass_time()
    play.expect(play.members[absent].give_up(UndecidedBatch(op, known)), "the word is not heard")
    play.crash(witness)
    play.start(leader)
    play.lead()
