"""A program that uses `engine.sync` under gevent, and prints what it saw.

Usage: gevent_app DIRECTORY (patch-first | import-first) HEALTH_PORT [REPLICA_PORT]
"""

import sys

from gevent import monkey

if sys.argv[2] == "patch-first":
    monkey.patch_all()

import asyncio
import socket
import subprocess
import time
from pathlib import Path

import gevent

from fusee import Cluster, Context, Engine, Signal, workflow
from tests.support.waiting import wait_until

if sys.argv[2] == "import-first":  # As with `gunicorn --preload`.
    monkey.patch_all()

go = Signal[int]("go")


def double(number: int) -> int:
    """Wait through gevent, and use a loop of its own, which only a thread without one can."""
    time.sleep(0.001)
    return asyncio.run(asyncio.sleep(0.001, 2 * number))


@workflow
async def twice(ctx: Context, number: int) -> int:
    async def pages():
        try:
            yield await ctx.step(double, number)
        finally:
            closed.append(number)

    closed = []
    gevent.sleep(0.001)  # As a log handler may: other greenlets run in the middle of a turn.
    async for page in pages():
        doubled = page
        break
    added = await ctx.wait_for(go)
    return doubled + added + len(closed)


def call(engine: Engine, number: int) -> int:
    run = engine.sync.start(twice, f"run-{number}", number)
    run.signal(go, 100)
    return run.result()


def requests(engine: Engine) -> list[int]:
    greenlets = [gevent.spawn(call, engine, number) for number in range(4)]
    return [greenlet.get() for greenlet in greenlets]


def create_group(address: str) -> None:
    command = [sys.executable, "-m", "fusee.cli", "cluster", "init", "--seed", address]
    wait_until(
        lambda: not subprocess.run(command, capture_output=True, check=False).returncode,
        every_s=0.1,
    )


directory, ports = Path(sys.argv[1]), [int(port) for port in sys.argv[3:]]

if len(ports) > 1:
    address = f"127.0.0.1:{ports[1]}"
    cluster = Cluster("a", {"a": address}, name="green")
    creating = gevent.spawn(create_group, address)
    with Engine.open(directory / "a", workflows=[twice], cluster=cluster) as replica:
        creating.get()
        print("replica", requests(replica))

engine = Engine.open(directory / "one", workflows=[twice], health=f"127.0.0.1:{ports[0]}")
engine.sync.open()
print("standalone", requests(engine))
with Engine.open(directory / "closed", workflows=[twice]) as closed:
    print("closed", requests(closed))
print("listed", len(list(engine.sync.runs())))
with socket.create_connection(("127.0.0.1", ports[0])) as probe:
    probe.sendall(b"GET /livez HTTP/1.0\r\n\r\n")
    print("health", probe.makefile().readline().split()[1])
# The engine is still open, and closes when the program ends.
