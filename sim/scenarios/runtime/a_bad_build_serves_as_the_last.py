"""A bad build serves while no good one is left, and no longer (DC-9)."""

from __future__ import annotations

from sim.harness.deploys import DeployHarness


def play(play: DeployHarness) -> None:
    play.deploy(build="raising", fault="last", deployed=2, is_encrypted=True)
