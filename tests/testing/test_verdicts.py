"""Wherever a test's own code finds something wrong, the test fails and names its seed."""

from __future__ import annotations

import pytest

from fusee.testing import Simulator, across_seeds


def test_a_failure_by_pytest_has_the_seed_the_events_and_the_command() -> None:
    async def scenario(sim: Simulator) -> None:
        with pytest.raises(KeyError):
            await sim.crash()

    @across_seeds(2)
    def test_it(seed: int) -> None:
        Simulator([], seed=seed).run(scenario)

    with pytest.raises(pytest.fail.Exception, match="DID NOT RAISE") as failure:
        test_it()

    events, command = failure.value.__notes__
    assert "simulated with seed=" in events
    assert "boot" in events
    assert "--fusee-seed" in command
