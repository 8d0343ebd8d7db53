"""A replica whose build is bad hands back when it is elected during its check (DC-9)."""

from __future__ import annotations

from sim.harness.deploys import DeployHarness


def play(play: DeployHarness) -> None:
    play.deploy(build="rare-branch", fault="crash", is_encrypted=True)
