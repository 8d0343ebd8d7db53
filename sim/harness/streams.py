"""A harness that checks a scripted story by the rules of streams.

    async def story() -> None:
        await play.start("a", ["say", "hello"], play.step(writes=[[0, 0]], pause_s=1.0))
        await play.sleep(2.5)
        await play.restart()
    play.run(story())

The machines, the programs and the checkers are those of the streams levels, without random faults.
Each run has readers from its start. After the story, all runs end, and are read once more.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from fusee.base.format_levels import OLDEST_LEVEL
from sim.checkers.streams import Cursor
from sim.levels import cluster, full, server
from sim.levels.streams import group as streams_group
from sim.levels.streams import server as streams_server
from sim.levels.streams import standalone as streams
from sim.scenarios import ScenarioFailed
from sim.workloads.stream_writers import STEP_PLAN, STREAMS

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

POLL_S, POLLS_MAX = 0.0005, 20_000


class _ScriptedSeed(streams.Seed):
    script: Coroutine[Any, Any, None]

    async def story(self) -> None:
        await self.script


class _ScriptedClusterSeed(streams_group.Seed):
    script: Coroutine[Any, Any, None]

    async def story(self) -> None:
        await self._come_to_the_end([asyncio.ensure_future(self.script)])


class _ScriptedServerSeed(streams_server.Seed):
    script: Coroutine[Any, Any, None]

    async def story(self) -> None:
        await self.group.client.serving()
        await self._come_to_the_end([asyncio.ensure_future(self.script)])


class StreamHarness:
    """One machine with a slow disk, which lets more happen between an append and its commit."""

    def __init__(self) -> None:
        self._seed = self._make_seed()
        self.world, self.workload = self._seed.world, self._seed.workload
        self._readers: list[asyncio.Future[None]] = []
        self._violations: tuple[str, ...] = ("the scenario has not run a story",)

    def _make_seed(self) -> Any:
        seed = _ScriptedSeed(0, streams.Options(frozenset(full.FAMILIES)))
        seed.world.settings = replace(
            seed.world.settings, restart_us_max=1_000, async_steps=100, flush_ns=3_000_000
        )
        return seed

    def run(self, story: Coroutine[Any, Any, None]) -> None:
        """Run a scenario's coroutine in virtual time, and then all remaining work."""

        async def script() -> None:
            await story
            await asyncio.gather(*self._readers)
            await self.workload.read_all()

        self._seed.script = script()
        self._violations = self._seed.run().violations
        self._dismantle()

    def _dismantle(self) -> None:
        self.world.dismantle()

    def check(self) -> None:
        """Raise `ScenarioFailed` if a checker has found a violation."""
        if self._violations:
            raise ScenarioFailed(self._violations[0])

    def step(self, **plan: Any) -> list[Any]:
        """Return an instruction that calls one step. `STEP_PLAN` has the defaults."""
        return ["steps", [STEP_PLAN | plan]]

    # ------------------------------------------------------------ in a story

    async def start(self, workflow_id: str, *program: list[Any]) -> None:
        """Start a run, and a reader for each of its streams."""
        await self.workload.start(workflow_id, list(program))
        cursors = (Cursor(workflow_id, stream.name) for stream in STREAMS)
        self._readers += (asyncio.ensure_future(self.workload.read(one)) for one in cursors)

    async def sleep(self, time_s: float) -> None:
        """Wait in virtual time."""
        await self.world.sleep(time_s)

    async def until(self, holds: Callable[[], bool], otherwise: str) -> None:
        """Wait until a condition holds, polling faster than a disk can flush."""
        for _ in range(POLLS_MAX):
            if holds():
                return
            await self.sleep(POLL_S)
        raise ScenarioFailed(otherwise)

    async def restart(self) -> None:
        """Crash the process, and wait for the next one."""
        self.world.crash()
        await self.world.serving()


class OldStreamHarness(StreamHarness):
    """The same at the previous release's level, until the story calls `workload.upgrade`."""

    def __init__(self) -> None:
        super().__init__()
        self.world.settings = replace(self.world.settings, format_level=OLDEST_LEVEL)


class StreamClusterHarness(StreamHarness):
    """The same with a group of three. `restart` is not available."""

    def _make_seed(self) -> Any:
        seed = _ScriptedClusterSeed(0, streams_group.Options(frozenset(cluster.FAMILIES)))
        self.group = seed.group
        return seed

    def _dismantle(self) -> None:
        self.group.dismantle()

    async def depose_primary(self) -> None:
        """Cut the primary off until another replica leads."""
        group, old = self.group, self.group.primary
        assert old is not None, "the group has a primary"
        pairs = {(old.world.slot, other.slot) for other in group.machines}
        group.network.change(pairs | {(to, sender) for sender, to in pairs})
        while not any(one.process.leads for one in group.machines if one is not old.world):
            await self.sleep(0.005)
        group.network.change(set())


class StreamServerHarness(StreamHarness):
    """The same with a standalone server and its workers. `restart` is not available."""

    def _make_seed(self) -> Any:
        seed = _ScriptedServerSeed(0, streams_server.Options(frozenset(server.FAMILIES)))
        self.group = seed.group
        for machine in self.group.machines:
            machine.settings = replace(machine.settings, flush_ns=3_000_000)
        return seed

    def _dismantle(self) -> None:
        """Do nothing: a seed of this level frees itself."""
