"""A lagging member that is next in line is skipped if the others can go on without it (V-15)."""

from __future__ import annotations

from fusee.vr.ready import Stage
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    play.form(5, kept=0)
    leader = play.lead()
    late = (leader + 1) % 5
    play.isolate(late)
    play.decide(leader, 20)
    play.crash(leader)
    play.mend()
    play.hold(late, Stage)  # What it misses takes as long as it takes.
    silence_ns, since_ns = play.members[late].state.silence_ns, play.now_ns
    play.decide(play.lead())
    silences = (play.now_ns - since_ns) / silence_ns
    play.expect(silences < 2, f"there is no primary for {silences:.1f} silence timeouts")
