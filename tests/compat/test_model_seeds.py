"""The generated programs that 0.6.0 has run at each format level replay with today's code."""

import lzma
from collections import Counter

import msgspec

from fusee.base.format_levels import INITIAL_LEVEL, OLDEST_LEVEL
from fusee.base.limits import SHARD_COUNT
from fusee.engine.projection.recovery import Recovery
from fusee.log.batch import decode_batch
from fusee.replay.runs import Replay
from fusee.sdk.registry import Registry
from sim.model.application import Application
from tests.compat.record_fixture import FIXTURES
from tests.support.aio import in_loop


@in_loop
async def test_the_runs_of_each_seed_replay():
    logs = lzma.decompress((FIXTURES / "model-seeds.msgpack.xz").read_bytes())
    application = Application(None, None)  # A replay calls no step.
    application.is_deployed = True
    registry, levels = Registry([application.workflow]), Counter()

    for seed, batches in msgspec.msgpack.decode(logs).items():
        recovery = Recovery(SHARD_COUNT)
        for data in batches:
            recovery.apply(decode_batch(data))
        runs = [run.facts() for run in recovery.table.all()]
        levels.update(run.format_level for run in runs if run.workflow == "perform")

        replays = Replay(registry, recovery.table).all()

        assert (seed, replays.different, replays.changed_inputs) == (seed, {}, {})

    assert min(levels[level] for level in range(INITIAL_LEVEL, OLDEST_LEVEL + 1)) >= 30
