"""A replica with a key of its own is reported, and never encrypts with it (EN-20, EN-21)."""

from __future__ import annotations

from sim.harness.health import HealthHarness
from sim.health.conditions import KEY


def play(play: HealthHarness) -> None:
    play.judge([("strange-key", 2)], history=[(KEY,)], expected=["keys_differ"])
    play.judge([("strange-key", 2)], expected=["keys_differ"])
