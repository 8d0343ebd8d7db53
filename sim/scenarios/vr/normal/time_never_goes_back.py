"""The clock of the next primary is an hour behind: group time stands, and never goes back."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness

HOUR_US = 3_600_000_000


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.members[leader].wall_ahead_us = HOUR_US
    play.decide(leader)
    play.crash(leader)
    second = play.lead()
    play.decide(second, 2)
    times = [frame.batch.ts_us for frame in play.members[second].disk.frames]
    play.expect(times == sorted(times), "a timer that has fired would fire again")
