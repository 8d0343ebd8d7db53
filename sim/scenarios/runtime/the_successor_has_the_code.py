"""A backup that lacks code succeeds the primary only if the other is no better (GN-23)."""

from __future__ import annotations

from sim.harness.health import HealthHarness


def play(play: HealthHarness) -> None:
    play.succeed(("less-code", "sound"), "command")
    play.succeed(("less-code", "sound"), "stop")
    play.succeed(("less-code", "sound"), "crash")
    play.succeed(("less-code", "less-code"), "command")
