"""Backups learn which checkpoint a quorum has, and trim their logs to the previous one (C-4)."""

from __future__ import annotations

from sim.harness.checkpoint import CheckpointHarness
from sim.protocol.bounds import left_over


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    for _ in range(3):
        play.mark(leader)
    play.pass_time(30)
    for member in play.members:
        play.expect(play.base_op(member.slot) > 0, f"member {member.slot} keeps all of its log")
        play.expect(not left_over(member), f"member {member.slot} keeps {left_over(member)}")
