"""A lagging replica repeats a request less and less often, up to a limit (PG-2)."""

from __future__ import annotations

from fusee.vr.messages import GetLog, LogRange
from fusee.vr.state import ProtocolTiming
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    behind, _ = play.others(leader)
    play.crash(behind)
    play.members[leader].propose(b"missed")
    play.settle()
    play.drop(LogRange)
    play.start(behind)
    play.members[behind].state.timing = ProtocolTiming()

    play.pass_time(2_000)
    asked = len(play.said(behind, GetLog))
    play.expect(10 <= asked <= 25, f"it has asked {asked} times in 2 s")
    play.mend()
    play.pass_time(300)
    play.expect(play.members[behind].state.durable_op == 1, "the back-off has no limit")
