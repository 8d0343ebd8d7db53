"""With encryption and without workers, requests take effect but lose their reasons (SV-17)."""

from sim.harness.model import ModelEncryptedServerHarness
from sim.scenarios.server import a_server_controls_runs_without_workers


def play(play: ModelEncryptedServerHarness) -> None:
    a_server_controls_runs_without_workers.play(play)
