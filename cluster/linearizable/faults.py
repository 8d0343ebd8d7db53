"""The faults. Each lasts until `Deployment.heal`."""

from __future__ import annotations

import asyncio
import shutil
import signal
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from cluster.crashtest.logs import flip_bit
from cluster.linearizable import network
from cluster.linearizable.clients import PATIENT_S, REGISTERS
from cluster.local import disks

if TYPE_CHECKING:
    from random import Random

    from cluster.linearizable.clients import Clients
    from cluster.linearizable.deployment import Deployment
    from cluster.local.group import Replica

FLAPS = 4
IDLE_S = 2.0
LOSS_PERCENT = 10
NO_QUORUM_S = 30.0
"""After this time, a call that has found no primary is refused."""


@dataclass(frozen=True)
class Scene:
    """What a fault acts on. `minority` is the largest one, and begins with the primary."""

    site: Deployment
    clients: Clients
    random: Random
    minority: list[Replica]
    majority: list[Replica]


Fault = Callable[[Scene], Awaitable[None]]


async def kill_minority(scene: Scene) -> None:
    """Send SIGKILL to the primary and, in a group of five, to a backup."""
    await _kill(scene.minority)


async def pause_minority(scene: Scene) -> None:
    """Stop the same replicas. The primary wakes up with calls in its sockets."""
    for host in scene.minority:
        host.process.send(signal.SIGSTOP)


async def isolate_minority(scene: Scene) -> None:
    """Cut the same replicas off from the others. Workers still reach every server."""
    network.separate(scene.minority, scene.majority)


async def isolate_idle(scene: Scene) -> None:
    """Isolate a primary that gets only reads, and write on the other side.

    A read waits for the changes before it. A busy primary that is cut off therefore answers no
    read, even if it fails to confirm its role.
    """
    clients, other = scene.clients, scene.majority[0].place.name
    clients.only_reads = True
    await asyncio.sleep(IDLE_S)
    await isolate_minority(scene)
    await asyncio.gather(*(clients.change(key, "write", other, PATIENT_S) for key in REGISTERS))
    await asyncio.sleep(IDLE_S)
    clients.only_reads = False


async def bridge(scene: Scene) -> None:
    """Split the group into two halves, with one backup that reaches both."""
    network.separate(scene.minority, scene.majority[1:])


async def star(scene: Scene) -> None:
    """Let the replicas reach only one backup, and not each other."""
    points = scene.minority + scene.majority[1:]
    network.drop(points, points)


async def deafen_primary(scene: Scene) -> None:
    """Drop what the primary receives, but not what it sends."""
    network.drop(scene.site.hosts, scene.minority[:1])


async def flap(scene: Scene) -> None:
    """Isolate one primary after another, each for about its silence timeout."""
    for _ in range(FLAPS):
        primary, *backups = await scene.site.primary_first()
        network.separate([primary], backups)
        await asyncio.sleep(scene.random.uniform(0.5, 2.0))
        network.heal()


async def lose_packets(scene: Scene) -> None:
    """Drop packets at random on every link."""
    network.drop(scene.site.hosts, scene.site.hosts, LOSS_PERCENT)


async def fill_disk(scene: Scene) -> None:
    """Leave no space on the primary's disk."""
    await asyncio.to_thread(disks.fill, scene.minority[0])


async def damage_log(scene: Scene) -> None:
    """Kill the primary, flip a bit in its log, and make it the primary again."""
    damaged = scene.minority[0]
    await damaged.process.kill()
    await asyncio.to_thread(flip_bit, damaged.directory, scene.random)
    await scene.site.heal()
    if (await scene.site.primary_first())[0] is not damaged:
        await scene.site.command("failover", "--yes", "--to", damaged.place.name)


async def lose_disk(scene: Scene) -> None:
    """Kill the primary, delete its directory, and replace it."""
    await scene.minority[0].process.kill()
    shutil.rmtree(scene.minority[0].directory)
    await scene.site.reconcile()


async def resize(scene: Scene) -> None:
    """Grow a group of three. From a group of five, remove the primary and a backup."""
    site = scene.site
    if site.spares:
        site.replicas, site.spares = site.replicas + site.spares, []
    else:
        site.replicas, site.spares = scene.majority, scene.minority
    await site.reconcile()
    await _kill(site.spares)
    for host in site.spares:
        shutil.rmtree(host.directory)


async def kill_all(scene: Scene) -> None:
    """Send SIGKILL to all replicas at once."""
    await _kill(scene.site.replicas)


async def isolate_all(scene: Scene) -> None:
    """Cut every link between replicas, until the patient clients have been refused."""
    network.drop(scene.site.replicas, scene.site.replicas)
    await asyncio.sleep(NO_QUORUM_S)


async def kill_worker(scene: Scene) -> None:
    """Send SIGKILL to a worker."""
    await scene.random.choice(scene.site.workers).process.kill()


async def pause_worker(scene: Scene) -> None:
    """Stop a worker, which wakes up with runs that another one owns by then."""
    scene.random.choice(scene.site.workers).process.send(signal.SIGSTOP)


async def isolate_zone(scene: Scene) -> None:
    """Let the primary and one worker reach only each other."""
    zone = [scene.minority[0], scene.random.choice(scene.site.workers)]
    network.separate(zone, [host for host in scene.site.hosts if host not in zone])


async def hide_primary(scene: Scene) -> None:
    """Cut all workers off from the primary, which keeps its quorum."""
    network.separate(scene.minority[:1], scene.site.workers)


async def restore_all(scene: Scene) -> None:
    """Put an older copy of each directory back. No group survives this, so the checks must fail."""
    directories = [host.directory for host in scene.site.replicas]
    await kill_all(scene)
    for directory in directories:
        shutil.copytree(
            directory, directory.with_name("copy"), ignore=shutil.ignore_patterns("*.sock")
        )
    await scene.site.heal()
    await asyncio.wait(scene.clients.change_every_cell())
    await kill_all(scene)
    for directory in directories:
        shutil.rmtree(directory)
        directory.with_name("copy").rename(directory)
    await scene.site.heal()


async def _kill(hosts: list[Replica]) -> None:
    await asyncio.gather(*(host.process.kill() for host in hosts))


OUTAGES: tuple[Fault, ...] = (kill_all, isolate_all)
"""The faults that leave no quorum."""
