"""A batch that comes after a member has reported its log is neither taken nor acknowledged.

See V-3.
"""

from __future__ import annotations

from fusee.vr.messages import DoViewChange, Prepare, PrepareOk, StartView
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.isolate(leader)
    play.order(leader)  # On its way for long.
    play.settle()
    play.drop(StartView)
    (late,) = play.others(leader, play.lead(other_than=leader))
    reported = play.said(late, DoViewChange)[-1]
    play.expect(reported.head_op == 1, "the log was not reported without the batch")
    prepare = play.said(leader, Prepare)[-1]
    for _ in range(2):
        play.members[late].receive(leader, prepare)
        play.settle()
    acked_op = max(message.durable.op for message in play.said(late, PrepareOk))
    play.expect(acked_op == 1, "a batch was acknowledged that the report of this log lacks")
