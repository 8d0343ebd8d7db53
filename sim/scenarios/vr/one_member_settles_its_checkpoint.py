"""C-4: the member of a group of one comes back, and nobody reports the checkpoint that it has."""

from __future__ import annotations

from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    play.form(1)
    only = play.lead()
    play.decide(only, 2)
    play.mark(only)
    play.crash(only)
    play.start(only)
    play.lead()
    play.expect(play.base_op(only) > 0, "the log is kept for what the only store holds")
