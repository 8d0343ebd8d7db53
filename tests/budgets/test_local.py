"""What a step and a run may cost on a standalone engine, in Python calls.

The engine is the real one on real files, with asyncio's own loop and its run store in SQLite. Only
two things differ from production, so that the counts are the same on every machine: time is
virtual, and the store's transactions run on the loop's thread, where they are counted too.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from fusee import Engine
from fusee.base.limits import MIB
from fusee.embed.assembly import assemble_on
from fusee.embed.programs import Registry
from fusee.io.directory import Directory
from fusee.io.file_device import FileDevice
from fusee.io.methods import candidate_methods
from fusee.io.surroundings import Surroundings, run_here
from fusee.log.segment import SegmentSizes
from fusee.runtime.config import EngineConfig
from fusee.store.places import FilePlace
from tests.support.call_counts import CallCounts, counted_calls
from tests.support.counting import count_up
from tests.support.virtual_time import VirtualClock, VirtualTimeLoop

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from pathlib import Path

    from fusee.base.clock import Clock
    from fusee.embed.assembly import Assembly, Wake

COUNT = 1_000
WRITE_NS = 200_000
"""A fast disk, to which the engine writes inline."""
SIZES = SegmentSizes(first_bytes=4 * MIB, next_bytes=4 * MIB)


class TimedDevice(FileDevice):
    """Real files, to which a write takes `WRITE_NS` of virtual time."""

    def __init__(self, directory: Path, clock: VirtualClock) -> None:
        # The last method works on every file system.
        super().__init__(directory, candidate_methods()[-1], WRITE_NS)
        self._clock = clock

    def write(self, file: str, offset: int, data: bytes | memoryview) -> None:
        super().write(file, offset, data)
        self._clock.now_ns += WRITE_NS


def calls_of(work: Callable[[Engine], Awaitable[None]], path: Path) -> CallCounts:
    """Return the calls of some work on a warm engine, until its run store has all of it."""
    clock = VirtualClock()

    def assemble(_: Clock, wake: Wake) -> Assembly:
        directory, device = Directory.acquire(path), TimedDevice(path, clock)
        return assemble_on(device, directory, clock, wake, place=FilePlace(path), sizes=SIZES)

    surroundings = Surroundings(
        clock=clock, run_aside=run_here, run_apart=run_here, give_way=lambda: None
    )
    engine = Engine(
        assemble,
        Registry([count_up]),
        EngineConfig(blocked_after=None),
        has_admin=False,
        surroundings=surroundings,
    )

    async def main() -> CallCounts:
        async with engine:
            await engine.run(count_up, "warm", 10)
            await asyncio.sleep(2)
            with counted_calls() as counts:
                await work(engine)
                await asyncio.sleep(2)
            table = engine.life.core.table
            assert table.index.applied_op == engine.life.core.log.committed_op
            assert not list(table.in_memory())
            return counts

    with asyncio.Runner(debug=False, loop_factory=lambda: VirtualTimeLoop(clock)) as runner:
        return runner.run(main())


async def chain(engine: Engine) -> None:
    assert await engine.run(count_up, "chain", COUNT) == COUNT


async def many_runs(engine: Engine) -> None:
    results = await asyncio.gather(*(engine.run(count_up, f"run-{n}", 1) for n in range(COUNT)))
    assert results == [1] * COUNT


def test_a_step_of_a_chain_keeps_its_budget(tmp_path: Path) -> None:
    calls_of(chain, tmp_path).check(COUNT, own_max=62, total_max=70)


def test_a_run_of_one_step_keeps_its_budget(tmp_path: Path) -> None:
    calls_of(many_runs, tmp_path).check(COUNT, own_max=150, total_max=182)
