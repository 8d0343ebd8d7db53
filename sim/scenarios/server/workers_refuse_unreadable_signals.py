"""On workers too, a run without code refuses the signals of clients and of other runs (SG-8)."""

from sim.harness.model import ModelServerHarness
from sim.scenarios.engine.commands import signals_are_read_or_reported


def play(play: ModelServerHarness) -> None:
    signals_are_read_or_reported.play(play)
