"""A real server, and workers whose every message a test chooses.

The server's clock follows its event loop, which the test puts forward. Leases last ten minutes, so
nothing lapses unless the test lets it.
"""

from __future__ import annotations

import asyncio
import functools
import itertools
import os
import time
from contextlib import asynccontextmanager, suppress

import msgspec

from fusee.admin.socket.address import owner_address
from fusee.base.checksum import shard_of
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.io.host.environment import Environment
from fusee.record.group import CLOSES, PARKS, STARTS, encode_group, encode_records
from fusee.record.kinds import Closed, Parked, Scheduled, Started, Status
from fusee.server import Server
from fusee.wire import worker_messages as m
from fusee.wire.packets import encode_hello, encode_packets, worker_decoder
from tests.support.aio import advance, in_loop_ahead

LEASE_S = 600
V1, V2 = ("order", "1"), ("order", "2")
encode = msgspec.msgpack.encode


def with_manual_time(test):
    """Run a test on a loop whose clock `pass_time` puts forward."""

    @functools.wraps(test)
    def run(*args, **kwargs):
        in_loop_ahead(lambda _: test(*args, **kwargs))()

    return run


class LoopClock:
    def __init__(self):
        self._loop = asyncio.get_running_loop()

    def wall_us(self):
        return time.time_ns() // 1000

    def monotonic_ns(self):
        return int(self._loop.time() * 1e9)


async def pass_time(seconds, *alive):
    """Let time pass in steps too small for a pause of the server. `alive` send heartbeats."""
    while seconds > 0:
        for worker in alive:
            await worker.beat()
        await advance(min(seconds, LEASE_S / 5), 10)
        seconds -= LEASE_S / 5


class Site:
    """A server, and the connections that a test has opened to it."""

    def __init__(self, server):
        self.server = server
        self.workers = []

    @property
    def refused(self):
        return dict(self.server.coordinator.refused)

    async def connect(self, *, tcp=False, tls=None):
        """Open a connection, and send nothing."""
        if tcp:
            streams = await asyncio.open_connection(*self.server.address, ssl=tls)
        else:
            path = self.server.socket
            with owner_address(path.parent, path.name) as address:
                streams = await asyncio.open_unix_connection(address)
        self.workers.append(ScriptedWorker(*streams))
        return self.workers[-1]

    async def join(self, *code, worker_id=None, takes_shards=True, **how):
        """Connect a worker with these workflow versions, and wait for its welcome."""
        worker = await self.connect(**how)
        worker.say_hello(worker_id, takes_shards=takes_shards, workflows=list(code or [V1]))
        worker.welcome = await worker.expect(m.WorkerWelcome)
        await worker.beat()
        return worker

    async def owner(self, *code, **how):
        """Connect a worker, and wait until it has all shards."""
        worker = await self.join(*code, **how)
        await worker.until(lambda: len(worker.leases) == 64)
        return worker

    async def client(self):
        return await self.join(takes_shards=False)

    async def pair(self, **how):
        """Connect two workers, and wait until each has half of the shards."""
        first = await self.owner(**how)
        second = await self.join(**how)
        await second.until(lambda: len(second.leases) == 32)
        return first, second

    async def close_workers(self):
        for worker in self.workers:
            await worker.close()


@asynccontextmanager
async def served(tmp_path, directory=":memory:", *, config=None, **settings):
    settings = {"lease": LEASE_S, "grace": LEASE_S, **settings}
    if directory == ":memory:":
        settings["socket"] = tmp_path / "server.sock"
    environment = Environment(clock=LoopClock())
    site = Site(Server.open(directory, config=config, environment=environment, **settings))
    try:
        async with site.server:
            yield site
            assert site.server.engine.stopped is None
    finally:
        await site.close_workers()


class ScriptedWorker:
    """Tracks its leases, and releases a shard when it is asked to. The test does the rest."""

    def __init__(self, reader, writer):
        self.writer = writer
        self.worker_id = os.urandom(16)
        self.leases = {}
        self.releases_at_once = True
        self.received = []
        """The messages that `expect` has not returned."""
        self.is_closed = False
        self.ticket = self.stamp = 0
        self._numbers = itertools.count(1)
        self._changed = asyncio.Event()
        self._task = asyncio.create_task(self._read(reader))

    def say_hello(self, worker_id=None, **fields):
        self.worker_id = worker_id or self.worker_id
        fields = {"format": m.WORKER_FORMAT, "readable_level": NEWEST_LEVEL, **fields}
        hello = m.WorkerHello(worker_id=self.worker_id, name="test", version="0", **fields)
        self.writer.write(encode_hello(hello))

    def send(self, *messages):
        self.writer.write(encode_packets(messages))

    async def _read(self, reader):
        decoder, hello = worker_decoder(), None
        with suppress(OSError):
            while data := await reader.read(1 << 20):
                decoder.feed(data)
                if hello is None and (hello := decoder.take_hello()) is not None:
                    self._take(hello)
                while hello is not None and (packet := decoder.take()) is not None:
                    for message in packet:
                        self._take(message)
        self.is_closed = True
        self._changed.set()

    def _take(self, message):
        self.received.append(message)
        if isinstance(message, m.Grant):
            self.leases |= message.leases
        elif isinstance(message, m.HeartbeatAck | m.WorkerWelcome):
            self.stamp = message.stamp
        elif isinstance(message, m.Revoke) and self.releases_at_once:
            self.release(message.shard)
        self._changed.set()

    async def until(self, claim):
        while not (value := claim()):
            assert not self.is_closed, f"the connection ended after {self.received[-1:]}"
            self._changed.clear()
            await self._changed.wait()
        return value

    def all_of(self, kind):
        return [message for message in self.received if isinstance(message, kind)]

    async def expect(self, kind, **fields):
        """Wait for a message with these fields, and remove it."""

        def find():
            found = self.all_of(kind)
            return [one for one in found if all(getattr(one, k) == v for k, v in fields.items())]

        message = (await self.until(find))[0]
        self.received.remove(message)
        return message

    async def end_reason(self):
        return (await self.expect(m.SessionEnd)).reason

    async def beat(self):
        """Send a heartbeat and wait for its answer. The server has then read all before it."""
        number = next(self._numbers)
        self.send(m.Heartbeat(number, self.stamp))
        return await self.expect(m.HeartbeatAck, number=number)

    def release(self, *shards):
        self.send(m.Released({shard: self.leases.pop(shard) for shard in shards}))

    def appending(self, *groups):
        """Return an append of `(workflow_id, group)` pairs, each under a ticket of its own."""
        first, self.ticket = self.ticket + 1, self.ticket + len(groups)
        numbered = [(n, shard_of(one, 64), data) for n, (one, data) in enumerate(groups, first)]
        return m.Append(dict(self.leases), numbered)

    async def append(self, *groups):
        self.send(self.appending(*groups))
        return await self.expect(m.Committed, ticket=self.ticket)

    async def look_up(self, workflow_id, **fields):
        number = next(self._numbers)
        self.send(m.LookUp(number, workflow_id, **fields))
        return (await self.expect(m.Found, number=number)).state

    async def active(self, shards=range(64)):
        self.send(m.ListActive(next(self._numbers), list(shards)))
        return sorted((await self.expect(m.ActiveRuns)).runs)

    async def due(self, until_us, after=None, runs_max=100, shards=range(64)):
        self.send(m.ListDue(next(self._numbers), list(shards), after, until_us, runs_max))
        return (await self.expect(m.DueRuns)).runs

    def call(self, workflow_id, request=b"opaque", code=None):
        number = next(self._numbers)
        self.send(m.Call(number, workflow_id, request, code))
        return number

    def an_id(self, prefix="run"):
        """Return an ID in one of its shards."""
        return id_in(self.leases, prefix)

    def stop_reading(self):
        self.writer.transport.pause_reading()
        self._task.cancel()

    async def close(self):
        self.writer.transport.abort()
        self._task.cancel()
        await asyncio.gather(self._task, self.writer.wait_closed(), return_exceptions=True)


def id_in(shards, prefix="run"):
    ids = (f"{prefix}-{number}" for number in itertools.count())
    return next(one for one in ids if shard_of(one, 64) in shards)


def group(workflow_id, ordinal, marks, *records):
    return workflow_id, encode_group(workflow_id, ordinal, marks, encode_records(records))


def start(workflow_id, ordinal=1, code=V1, request_id=bytes(16), payload=b"{}"):
    started = Started(*code, payload, request_id, time.time_ns() // 1000, format_level=4)
    return group(workflow_id, ordinal, STARTS, started)


def turn(workflow_id, ordinal=1, position=1, payload=b""):
    return group(workflow_id, ordinal, 0, Scheduled(position, 1, "charge", 1, payload))


def park(workflow_id, due_us, ordinal=1):
    return group(workflow_id, ordinal, PARKS, Parked(1, due_us))


def close(workflow_id, ordinal=1, marks=CLOSES):
    return group(
        workflow_id, ordinal, marks, Closed(Status.COMPLETED, time.time_ns() // 1000, b"7")
    )
