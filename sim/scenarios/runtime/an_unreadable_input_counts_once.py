"""An input that an accepted build cannot decode does not fail the next build (DC-16)."""

from __future__ import annotations

from sim.harness.deploys import DeployHarness


def play(play: DeployHarness) -> None:
    play.deploy(build="scheduled-input", ending="accept", is_encrypted=True)
    play.deploy(mode="servers", build="delayed-input", ending="accept")
