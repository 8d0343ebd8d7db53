"""On workers too, a message and its repetition after a reset each arrive once (OB-2)."""

from sim.harness.model import ModelServerHarness
from sim.scenarios.engine import reset_repeats_a_message


def play(play: ModelServerHarness) -> None:
    reset_repeats_a_message.play(play)
