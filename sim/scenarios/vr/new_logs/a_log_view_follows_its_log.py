"""The log is on disk before the log view that vouches for it (I-2)."""

from __future__ import annotations

from fusee.vr.ready import Install
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    behind, _ = play.others(leader)
    play.isolate(behind)
    play.decide(leader, 3)
    play.mend()
    play.hold(behind, Install)
    play.isolate(leader)
    play.pass_time(120)
    disk = play.members[behind].disk
    play.expect(
        disk.log_view < play.members[behind].state.view, "a log view without its log is durable"
    )
