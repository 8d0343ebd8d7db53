"""Real groups whose replicas have keys, and whose connections are recorded."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager, suppress
from functools import partial

from fusee import Cluster, Engine
from fusee.io.encryption.keys import cipher_of
from fusee.io.host.environment import Environment
from fusee.runtime.backends.replicated import open_replicated_backend
from fusee.runtime.backends.standalone import OpenProgress
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from tests.support.groups.clusters import NAMES, Replicas, found, free_addresses


class KeyedReplicas(Replicas):
    """Each replica listens behind a relay, which adds all that it forwards to `traffic`."""

    def __init__(self, directories, workflows, addresses):
        super().__init__(directories, workflows, addresses)
        self.own_addresses = free_addresses()
        self.traffic: list[bytearray] = []
        self.relays: set[asyncio.Task] = set()

    async def open(self, name, keys=(), *, defer=False):
        cluster = Cluster(name, self.addresses, listen=self.own_addresses[name])
        around, opening = Environment(timing=self._timing), OpenProgress()
        engine = Engine(
            partial(open_replicated_backend, self._directories / name, cluster, around, opening),
            Registry(self._workflows),
            EngineConfig(drain=0.2, defer_encryption=defer),
            environment=around,
            opening=opening,
            joins_group=True,
            cipher=cipher_of(keys) if keys else None,
        )
        self.engines[name] = await engine.__aenter__()
        return engine

    async def restart(self, name, keys=(), *, defer=False):
        await self.close(name, drain=60)
        await self.open(name, keys, defer=defer)
        await self.until_connected()

    async def backup(self):
        primary = await self.primary()
        return next(name for name in self.engines if name != primary)

    async def lead(self, name):
        while (primary := await self.primary()) != name:
            await self.hand_over(primary)

    async def relay(self, name, reader, writer):
        self.relays.add(asyncio.current_task())
        host, _, port = self.own_addresses[name].partition(":")
        try:
            with suppress(OSError):
                inner_reader, inner_writer = await asyncio.open_connection(host, port)
                await asyncio.gather(
                    self._copy(reader, inner_writer), self._copy(inner_reader, writer)
                )
        finally:
            writer.close()

    async def _copy(self, reader, writer):
        seen = bytearray()
        self.traffic.append(seen)
        try:
            with suppress(OSError):
                while data := await reader.read(1 << 16):
                    seen += data
                    writer.write(data)
        finally:
            writer.close()


@asynccontextmanager
async def keyed_replicas(directories, workflows, keys=(), addresses=None):
    """Open a group of three. `addresses` are those of directories that exist already."""
    group = KeyedReplicas(directories, workflows, addresses or found(directories))
    servers = [
        await asyncio.start_server(partial(group.relay, name), *group.addresses[name].split(":"))
        for name in NAMES
    ]
    try:
        await asyncio.gather(*(group.open(name, keys) for name in NAMES))
        await group.until_connected()
        yield group
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))
        for _ in range(10):  # Let the servers accept the last connections, and start their relays.
            await asyncio.sleep(0)
        for server in servers:
            server.close()
        await asyncio.gather(*group.relays)
