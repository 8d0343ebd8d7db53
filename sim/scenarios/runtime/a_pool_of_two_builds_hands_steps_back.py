"""A step with a new parameter runs on a new build, or waits for one without spinning (RP-21)."""

from sim.harness.deploys import DeployHarness


def play(play: DeployHarness) -> None:
    play.deploy(build="harmless", uses_pool=True, is_encrypted=True)
    play.deploy(mode="server", build="reordered", uses_pool=True)
