"""Updates take effect once in the simulator, under crashes, failed writes and evictions."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

import fusee
from fusee import Engine
from fusee.testing import Faults, Replayer, Simulator, across_seeds
from tests.embed.messages.test_updates import account, add, bonus, end, peek, release, slow_add


@pytest.mark.slow
@across_seeds(25)
def test_every_update_takes_effect_once(seed: int) -> None:
    sim = Simulator([account], seed=seed, faults=Faults(crash=0.2, flush_fail=0.02, evict=0.3))

    async def scenario(sim: Simulator) -> None:
        engine = sim.engine.options(on_conflict="use_existing")
        run, first = await engine.update_with_start(account, "a", add, 1)
        assert first == 2
        await asyncio.gather(
            *(run.update(add, 1) for _ in range(3)),
            engine.signal_with_start(account, "a", bonus, 100),
        )
        with pytest.raises(fusee.UpdateRejected):
            await run.update(add, 0)
        with pytest.raises(TimeoutError):
            await run.update(slow_add, 1000, update_id="slow", timeout="1d")
        await run.signal(release)
        assert await run.update(slow_add, 1000, update_id="slow") == 1108
        await run.signal(end, "continue")
        assert await run.update(add, 1) == 1110
        await sim.advance("1d")
        assert await run.update(peek) == 1110
        await run.signal(end, "return")
        assert await run.result() == 1110

    sim.run(scenario)


@pytest.mark.real
def test_the_replayer_accepts_runs_with_updates_that_were_sent_synchronously(
    tmp_path: Path,
) -> None:
    engine = Engine.open(tmp_path / "data", workflows=[account]).sync
    engine.open()
    try:
        with pytest.raises(fusee.UpdateRejected) as raised:
            engine.update_with_start(account, "a", add, 0)
        assert raised.value.run.update(add, 1) == 2
        run = engine.signal_with_start(account, "b", bonus, 1)
        assert run.update(add, 1) == 3
        run.signal(end, "return")
        run.result()
    finally:
        engine.close()

    assert Replayer([account]).replay_dir(tmp_path / "data").same == 2
