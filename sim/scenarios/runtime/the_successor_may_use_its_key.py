"""A planned failover avoids a replica that would not be allowed to encrypt (EN-21, AD-20)."""

from __future__ import annotations

from sim.harness.health import HealthHarness
from sim.health.conditions import KEY, OLD_KEY


def play(play: HealthHarness) -> None:
    # The restarted replica has never heard which keys the absent one has.
    for history in ([(KEY,)], [()]):
        play.judge(
            [("early-key", 2), ("crash", 2), ("away", 1)],
            history=history,
            expected=["replica_unreachable", "keys_differ"],
        )
    # Both remaining replicas have the wrong keys, but the primary still serves new runs.
    play.judge(
        [("without-old-key", 1), ("early-key", 2), ("away", 0)],
        history=[(OLD_KEY,), (KEY, OLD_KEY)],
        expected=["replica_unreachable", "keys_differ", "keys_differ", "runs_held"],
    )
