"""A member does not count its own pause as silence of its primary (N-12)."""

from __future__ import annotations

from fusee.vr.messages import ExitView
from sim.harness.protocol import MS, ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    sleeper, _ = play.others(leader)
    play.pass_time(50)
    said = len(play.said(sleeper, ExitView))
    play.isolate(sleeper)
    play.members[sleeper].paused_until_ns = play.now_ns + 500 * MS
    play.pass_time(490)
    play.mend()
    play.pass_time(50)
    play.expect(len(play.said(sleeper, ExitView)) == said, "a member accuses another of its sleep")
