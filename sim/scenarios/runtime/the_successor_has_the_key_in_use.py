"""Even if every replica lacks some key, a planned failover keeps the key in use (AD-20)."""

from __future__ import annotations

from sim.harness.health import HealthHarness
from sim.health.conditions import KEY, OLD_KEY


def play(play: HealthHarness) -> None:
    play.judge(
        [("without-old-key", 0), ("strange-key", 2), ("away", 1)],
        history=[(OLD_KEY,), (KEY, OLD_KEY)],
        expected=["replica_unreachable", "keys_differ", "keys_differ", "runs_held"],
    )
    # This backup may encrypt with its only key, because the absent replica has that key too.
    play.judge(
        [("spare-key", 0), ("without-old-key", 1), ("no-key", 2), ("early-key", 2), ("away", 0)],
        history=[(OLD_KEY,), (KEY, OLD_KEY)],
        expected=["replica_unreachable", "keys_differ", "keys_differ", "runs_held"],
    )
