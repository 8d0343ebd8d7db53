"""Members that cannot read their last batch join the view change, and the batch is kept."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader, 2)
    play.pass_time(30)
    whole, doubtful = play.others(leader)
    for slot in (leader, whole, doubtful):
        play.crash(slot)
    for slot in (leader, doubtful):
        play.members[slot].disk.rot_end()
    for slot in (leader, whole, doubtful):
        play.start(slot)
    second = play.lead()
    play.decide(second)
