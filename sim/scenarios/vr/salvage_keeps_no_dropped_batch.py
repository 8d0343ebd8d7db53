"""The bracket that dropped a batch is destroyed, and the batch is whole. It stays dropped.

See S-21.
"""

from __future__ import annotations

from sim.harness.repair import RepairHarness


def play(play: RepairHarness) -> None:
    old = play.lead()
    play.decide(old)
    play.isolate(old)
    play.order(old, 2)
    play.settle()
    leader = play.lead(other_than=old)
    play.decide(leader, 2)
    play.mend()
    play.pass_time(100)
    play.decide(leader, 3)
    play.garble(old, 2, 4, margin=1)
    play.expect(bool(play.disk(old).opened.tail.candidates), "no dropped batch was found")
