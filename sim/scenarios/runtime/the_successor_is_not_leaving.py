"""A backup that is drained or closing does not succeed the primary if another can (GN-8, GN-20)."""

from __future__ import annotations

from sim.harness.health import HealthHarness


def play(play: HealthHarness) -> None:
    play.succeed(("drained", "sound"), "stop")
    play.succeed(("closing", "drained"), "crash")
    play.succeed(("closing", "sound"), "stop")
