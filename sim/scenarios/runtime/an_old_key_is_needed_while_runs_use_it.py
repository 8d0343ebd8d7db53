"""A replica may lack an old key only if no stored run needs it (EN-21)."""

from __future__ import annotations

from sim.harness.health import HealthHarness
from sim.health.conditions import KEY, OLD_KEY


def play(play: HealthHarness) -> None:
    without = [("without-old-key", 1)]
    play.judge(without, history=[(OLD_KEY,), (KEY, OLD_KEY)], expected=["keys_differ"])
    play.judge(without, history=[(KEY, OLD_KEY)], expected=[])
