"""The stages of a key rotation, and new code that no run needs, raise no alarm (EN-21, AD-22)."""

from __future__ import annotations

from sim.harness.health import HealthHarness
from sim.health.conditions import KEY


def play(play: HealthHarness) -> None:
    play.judge([("spare-key", 0), ("more-code", 1), ("threads", 2)], expected=[])
    play.judge([("second-round", 0)], history=[(KEY,)], expected=[])
