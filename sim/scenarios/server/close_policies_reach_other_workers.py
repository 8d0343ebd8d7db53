"""A close policy reaches an idle child and a retried one on other workers."""

from sim.harness.model import ModelServerHarness
from sim.scenarios.engine.outbox import idle_children_end_with_their_parent


def play(play: ModelServerHarness) -> None:
    idle_children_end_with_their_parent.play(play)
