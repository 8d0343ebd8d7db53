"""A replaced primary does not count itself in the next epoch's quorum (M-7)."""

from __future__ import annotations

from msgspec.structs import replace

from fusee.vr.messages import DoViewChange
from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    play.decide(leader, 2)
    friend, away = play.others(leader)
    new = play.blank(leader)
    play.ask(leader, new)
    play.end_epoch(leader)
    play.lose(away, new)
    play.pass_time(100)
    play.expect(play.epochs(leader, friend) == {2}, "two of three do not end the epoch")

    # In a later view the slot leads that was its own, and a member says there what it holds.
    said = play.said(friend, DoViewChange)[-1]
    said = replace(said, view=said.view - said.view % 3 + 3 + leader)
    for _ in range(2):  # The first one tells of the view.
        play.members[leader].receive(friend, said)
        play.settle()
    play.expect(play.leader() is None, "a new member and the replaced member form a quorum")
