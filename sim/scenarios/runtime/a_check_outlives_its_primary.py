"""Replicas that ask their primary when it crashes finish their checks without it (DC-13)."""

import asyncio
from unittest.mock import patch

from fusee.runtime.deploy_check import replica
from sim.harness.deploys import DeployHarness


def play(play: DeployHarness) -> None:
    ask = replica.ReplicaCheckService._held_runs

    async def ask_late(service: replica.ReplicaCheckService) -> object:
        await asyncio.sleep(0.5)
        return await ask(service)

    with patch.object(replica.ReplicaCheckService, "_held_runs", ask_late):
        play.deploy(build="harmless", fault="last", deployed=2, delay_s=0.2)
