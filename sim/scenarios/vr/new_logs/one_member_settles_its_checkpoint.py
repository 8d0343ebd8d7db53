"""A restarted group of one counts its own checkpoint without any report (C-4)."""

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
