"""A member of an older log takes neither commits nor batches into it (N-6, V-2)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    stale, other = play.others(leader)
    play.cut(leader, other)
    play.freeze(leader)
    play.order(leader)  # Only one backup makes it durable.
    play.settle()
    play.isolate(stale)
    play.crash(leader)
    play.mend()
    play.isolate(stale)
    play.start(leader)
    second = play.lead()
    play.decide(second)  # Another batch of that op.
    play.mend()
    play.order(second)
    play.pass_time(200)
