"""A view change chooses a log by its log view, not by its length."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    first = play.lead()
    play.decide(first)
    play.isolate(first)
    play.order(first, 5)
    play.settle()
    second = play.lead(other_than=first)
    play.decide(second)
    play.mend()
    play.isolate(second)
    third = play.lead(other_than=second)
    play.decide(third)
