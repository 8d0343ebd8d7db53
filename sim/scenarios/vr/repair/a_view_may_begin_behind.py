"""A new primary first fetches the batches up to the commit position that it lacks (I-6).

Whoever answers tells only what it knows to be decided: here one member holds other batches.
"""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    play.form(5, kept=0)
    stale = play.lead()
    play.decide(stale)
    play.pass_time(30)
    behind = (stale + 2) % 5
    play.isolate(behind)
    play.isolate(stale)
    play.order(stale, 3)  # Nobody else ever sees these.
    play.settle()
    second = play.lead(other_than=stale)
    play.decide(second, 6)
    play.pass_time(30)
    third = play.others(stale, behind, second)
    play.crash(third[0])
    play.crash(second)
    play.mend()
    play.pass_time(600)
    play.expect(play.leader() is not None, "there is no primary")
