"""A worker whose build is bad gets no shard, even if its server restarts (DC-10)."""

from __future__ import annotations

from sim.harness.deploys import DeployHarness


def play(play: DeployHarness) -> None:
    play.deploy(mode="server", fault="crash", delay_s=0.016, deployed=2)
