"""A lower limit or missing code on a backup is reported before it leads (AD-21, AD-22)."""

from __future__ import annotations

from sim.harness.health import HealthHarness


def play(play: HealthHarness) -> None:
    play.judge([("child-depth", 2)], expected=["settings_differ"])
    play.judge([("less-code", 2)], expected=["code_missing"])
