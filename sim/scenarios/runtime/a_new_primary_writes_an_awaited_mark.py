"""A replica that asks for a checkpoint during an election gets it once there is a primary."""

from __future__ import annotations

from sim.harness.deploys import DeployHarness


def play(play: DeployHarness) -> None:
    # With this seed, the lagging replica needs a store, and asks both peers before either leads.
    play.deploy(
        355905530343,
        arrival="lag",
        build="delayed-input",
        deployed=2,
        is_next=False,
        fault="crash",
        delay_s=0.0019,
    )
