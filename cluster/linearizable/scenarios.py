"""Which faults each kind of deployment goes through."""

from __future__ import annotations

from typing import NamedTuple

from cluster.linearizable import faults


class Scenario(NamedTuple):
    """A new group of three, and its faults in order."""

    plan: tuple[faults.Fault, ...]
    workers: int = 0
    loses_data: bool = False
    """Whether it passes only if the checker rejects its history."""


SCENARIOS = {
    "group": Scenario(
        (
            *(faults.kill_minority, faults.pause_minority, faults.isolate_idle, faults.bridge),
            *(faults.deafen_primary, faults.flap, faults.lose_packets, faults.isolate_all),
            *(faults.fill_disk, faults.damage_log, faults.lose_disk, faults.kill_all),
            *(faults.resize, faults.star, faults.isolate_minority, faults.resize),
        )
    ),
    "servers": Scenario(
        (
            *(faults.kill_worker, faults.pause_worker, faults.kill_minority, faults.pause_minority),
            *(faults.isolate_minority, faults.isolate_zone, faults.hide_primary, faults.lose_disk),
            faults.kill_all,
        ),
        workers=2,
    ),
    "data-loss": Scenario((faults.restore_all,), loses_data=True),
}
