"""A real server and real workers on one loop, with connections and a clock that a test controls."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from functools import partial
from itertools import count

from fusee import Engine
from fusee.base.limits import SHARD_COUNT
from fusee.io.encryption.keys import cipher_of
from fusee.io.host.environment import Environment
from fusee.runtime.backends.standalone import OpenProgress
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from fusee.server import Server
from fusee.testing.world.threads import NoPeriodicCheck
from fusee.worker.backend import open_worker_backend
from tests.support.aio import advance, spin, until
from tests.support.fakes.pipes import Pipes
from tests.support.memory_worlds import MORNING_US

LEASE_S = 60.0
GRACE_S = 20.0


class LoopClock:
    """Both times follow the event loop's, which `pass_time` moves."""

    def __init__(self):
        self._time = asyncio.get_running_loop().time

    def wall_us(self):
        return MORNING_US + self.monotonic_ns() // 1000

    def monotonic_ns(self):
        return int(self._time() * 1e9)


async def pass_time(seconds):
    """Move the clock in steps that are small enough for heartbeats to go on."""
    while seconds > 0:
        await advance(min(seconds, 1.0), 15)
        seconds -= 1.0


async def in_time(work):
    """Await something that needs the clock to move."""
    task = asyncio.ensure_future(work)
    for _ in range(200):
        if (await asyncio.wait([task], timeout=0.005))[0]:
            return task.result()
        await pass_time(0.5)
    task.cancel()
    raise AssertionError("it has not happened in 100 s of the test's time")


def shards_of(engine):
    return engine.runtime.core.shards


def id_of(engine, prefix="run"):
    """Return a workflow ID that a worker owns now."""
    return next(one for n in count() if engine.runtime.core.owns(one := f"{prefix}-{n}"))


class Deployment:
    def __init__(self, directory, lease_s=LEASE_S):
        self._lease_s = lease_s
        self.server = None
        self.environment = Environment(clock=LoopClock(), start_periodic_check=NoPeriodicCheck)
        self._directory = directory
        self._pipes = {}

    async def start_server(self, name="data", **options):
        server = Server.open(
            self._directory / name,
            environment=self.environment,
            lease=self._lease_s,
            grace=GRACE_S,
            **options,
        )
        self.server = await server.__aenter__()

    async def stop_server(self):
        server, self.server = self.server, None
        if server is not None:
            await server.close()

    async def join(self, *workflows, keys=(), interceptors=(), **settings):
        """Open a worker, or without workflows a client."""
        pipes, registry = Pipes(lambda: self.server), Registry(workflows, interceptors=interceptors)
        config = EngineConfig(
            dir="fusee://pipe", **{"drain": 0.0, "deploy_check": False, **settings}
        )
        opening = OpenProgress()
        cipher = cipher_of(keys) if keys else None
        opener = partial(
            open_worker_backend, pipes, registry, config, self.environment, opening, cipher=cipher
        )
        engine = Engine(
            opener, registry, config, environment=self.environment, opening=opening, cipher=cipher
        )
        await engine.__aenter__()
        self._pipes[engine] = pipes
        return engine

    async def workers(self, number, *workflows, **settings):
        """Open workers, and wait until they have equal shares."""
        engines = [await self.join(*workflows, **settings) for _ in range(number)]
        await until(lambda: all(len(shards_of(one)) == SHARD_COUNT // number for one in engines))
        await spin(30)  # They have their first acknowledgement, and have loaded their shards.
        return engines

    def pipe(self, engine):
        return self._pipes[engine].last

    def isolate(self, engine):
        """Break an engine's connection, and refuse new ones until `rejoin`."""
        self._pipes[engine].server = lambda: None
        self.pipe(engine).cut()

    def rejoin(self, engine):
        self._pipes[engine].server = lambda: self.server

    async def close(self):
        await asyncio.gather(*(engine.close() for engine in self._pipes))
        await self.stop_server()


@asynccontextmanager
async def deployed(directory, lease_s=LEASE_S):
    deployment = Deployment(directory, lease_s)
    await deployment.start_server()
    try:
        yield deployment
    finally:
        await deployment.close()
