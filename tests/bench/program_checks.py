"""The smoke tests that the benchmark's programs for Fusee in Go, Java and Rust share."""

import sys

import pytest

from bench.engines.sdk_trial import running, speed
from bench.engines.servers import Servers
from tests.support.aio import in_loop


@pytest.mark.real
@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
class ProgramChecks:
    """The module of a subclass supplies the fixture `program`, which returns a command."""

    @in_loop
    async def test_a_trial_times_each_step_and_both_processes(self, program, tmp_path):
        found = await speed("fusee", 0, 10, program, Servers(tmp_path, tmp_path))

        assert len(found.chain.gaps_us) == 9
        assert list(found.order_steps_per_s) == [1, 10]
        assert [[spent > 0 for spent in pair] for pair in found.cpu_us.values()] == [
            [True, True]
        ] * 2

    @in_loop
    async def test_the_driver_fills_up_to_each_total(self, program, tmp_path):
        host = [sys.executable, "-m", "fusee.cli"]
        async with running(program, dir=tmp_path / "data", command=host) as (_, ask):
            assert [await ask("fill", 3), await ask("fill", 150)] == [3, 150]
            memory = await ask("memory")

        assert memory["resident"] > memory["heap"] > 0
        assert 0 <= memory["loaded"] <= 150
