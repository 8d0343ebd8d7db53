"""The faults of the crash test. Each lasts for a random time and returns its description.

`heal_all` removes what a fault left behind: it heals the links, restarts the replicas and waits
until all of them follow the primary.
"""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from cluster.crashtest.logs import flip_bit
from cluster.crashtest.replace import replace
from cluster.local import disks
from cluster.local.group import LOOK_S

if TYPE_CHECKING:
    from random import Random

    from cluster.local.group import Group, Replica

REMOVED_S = 60.0
"""After a failed write, a replica must exit or replace its run store within this time."""
TAKEN_STORES = "runs-*.db"


class FaultInjector:
    """Injects faults into one group, drawn from one seed."""

    def __init__(self, group: Group, random: Random) -> None:
        self.group = group
        self.random = random

    async def lasts(self, seconds_max: float) -> str:
        """Sleep for a random, usually short time, and return that time as text."""
        seconds = seconds_max * self.random.random() ** 2
        await asyncio.sleep(seconds)
        return f"{seconds * 1e3:.0f} ms"

    async def primary(self) -> Replica:
        """Return the primary."""
        return self.group[await self.group.primary()]

    async def backup(self) -> Replica:
        """Return a random backup."""
        primary = await self.group.primary()
        return self.random.choice([r for r in self.group.alive if r.place.name != primary])

    async def anybody(self) -> Replica:
        """Return the primary or a backup, with equal probability."""
        return await (self.primary() if self.random.random() < 0.5 else self.backup())

    async def peace(self) -> None:
        """Undo all faults and wait for the group. Raises `NotReady` if it does not recover."""
        group = self.group
        group.links.heal()
        for replica in group.replicas.values():
            replica.process.send(signal.SIGCONT)
            disks.empty(replica)
            if not replica.process.is_alive:
                await replica.process.start()
        await group.complete()


async def kill_the_primary(trouble: FaultInjector) -> str:
    """Kill the primary with SIGKILL."""
    primary = await trouble.primary()
    await primary.process.kill()
    return f"{primary.place.name} was down for {await trouble.lasts(2)}"


async def kill_a_backup(trouble: FaultInjector) -> str:
    """Kill a backup. The group keeps committing."""
    backup = await trouble.backup()
    await backup.process.kill()
    return f"{backup.place.name} was down for {await trouble.lasts(2)}"


async def kill_all_replicas(trouble: FaultInjector) -> str:
    """Kill all replicas at once. Unlike a power loss, this keeps the page cache."""
    for replica in trouble.group.alive:
        replica.process.send(signal.SIGKILL)
    await asyncio.gather(*(r.process.ended() for r in trouble.group.replicas.values()))
    return f"for {await trouble.lasts(0.5)}"


async def kill_again_at_once(trouble: FaultInjector) -> str:
    """Kill a replica several times while it restarts."""
    replica = await trouble.anybody()
    lived: list[str] = []
    for _ in range(trouble.random.randint(2, 4)):
        await replica.process.kill()
        await replica.process.start()
        lived.append(await trouble.lasts(2))
    await replica.process.kill()
    return f"{replica.place.name} ran for {', '.join(lived)}"


async def pause_a_replica(trouble: FaultInjector) -> str:
    """Pause a replica with SIGSTOP, as if its machine hung."""
    replica = await trouble.anybody()
    replica.process.send(signal.SIGSTOP)
    text = await trouble.lasts(4)
    replica.process.send(signal.SIGCONT)
    return f"{replica.place.name} for {text}"


async def isolate_the_primary(trouble: FaultInjector) -> str:
    """Cut the primary off from the other replicas. Clients can still reach it."""
    name = (await trouble.primary()).place.name
    for pair in trouble.group.links:
        if name in pair:
            trouble.group.links[pair].cut()
    return f"{name} for {await trouble.lasts(4)}"


async def cut_one_way(trouble: FaultInjector) -> str:
    """Cut one direction of a link."""
    one, other = trouble.random.choice(list(trouble.group.links))
    trouble.group.links[one, other].cut()
    return f"from {one} to {other} for {await trouble.lasts(4)}"


async def partial_partition(trouble: FaultInjector) -> str:
    """Cut the link between the primary and one backup. The others still reach both."""
    one, other = (await trouble.primary()).place.name, (await trouble.backup()).place.name
    trouble.group.links[one, other].cut()
    trouble.group.links[other, one].cut()
    return f"between {one} and {other} for {await trouble.lasts(4)}"


async def swizzle(trouble: FaultInjector) -> str:
    """Cut all links one by one, then restore them in a different order."""
    links = list(trouble.group.links)
    for heals in (False, True):
        trouble.random.shuffle(links)
        for pair in links:
            link = trouble.group.links[pair]
            link.heal() if heals else link.cut()
            await trouble.lasts(0.3)
    return "every link"


async def slow_links(trouble: FaultInjector) -> str:
    """Delay two links by 5 to 80 ms."""
    slow = trouble.random.sample(list(trouble.group.links), 2)
    for pair in slow:
        trouble.group.links[pair].delay_s = trouble.random.uniform(0.005, 0.08)
    text = ", ".join(f"{one} to {other}" for one, other in slow)
    return f"{text} for {await trouble.lasts(4)}"


async def restart_in_turn(trouble: FaultInjector) -> str:
    """Restart each replica cleanly, one at a time, as a deployment does."""
    for replica in trouble.group.replicas.values():
        await replica.process.close()
        await replica.process.start()
        await trouble.group.complete()
    return "one after the other"


async def fail_a_disk(trouble: FaultInjector) -> str:
    """Make one write or flush fail with EIO.

    If it hits the log, the replica exits, and the next process recovers the log. If it hits the run
    store, the replica fetches a peer's store (C-17).
    """
    replica = await trouble.anybody()
    stores = set(replica.directory.glob(TAKEN_STORES))
    await disks.fail(replica)
    async with asyncio.timeout(REMOVED_S):
        while replica.process.is_alive:
            if set(replica.directory.glob(TAKEN_STORES)) - stores:
                return f"{replica.place.name} fetched a peer's run store"
            await asyncio.sleep(LOOK_S)
    return f"{replica.place.name} exited"


async def fill_a_disk(trouble: FaultInjector) -> str:
    """Fill a replica's disk."""
    replica = await trouble.anybody()
    disks.fill(replica)
    return f"{replica.place.name} for {await trouble.lasts(4)}"


async def set_a_clock(trouble: FaultInjector) -> str:
    """Set a replica's clock an hour ahead or behind. No sleep may end early or last forever."""
    replica = await trouble.anybody()
    step = trouble.random.choice((signal.SIGUSR1, signal.SIGUSR2))
    replica.process.send(step)
    text = await trouble.lasts(6)
    replica.process.send(signal.SIGHUP)
    way = "ahead" if step is signal.SIGUSR1 else "behind"
    return f"{replica.place.name} was an hour {way} for {text}"


async def replace_a_replica(trouble: FaultInjector) -> str:
    """Erase a replica's disk, and replace the member with an empty one."""
    replica = await trouble.anybody()
    epoch = await replace(trouble.group, replica)
    return f"{replica.place.name}, in epoch {epoch}"


async def flip_a_bit(trouble: FaultInjector) -> str:
    """Kill a replica and flip one bit in its log. Its peers still have the intact batch."""
    replica = await trouble.anybody()
    await replica.process.kill()
    return f"{replica.place.name}, {flip_bit(replica.directory, trouble.random)}"


Fault = Callable[[FaultInjector], Awaitable[str]]
FAULTS: dict[str, Fault] = {
    fault.__name__: fault
    for fault in (
        kill_the_primary,
        kill_a_backup,
        kill_all_replicas,
        kill_again_at_once,
        pause_a_replica,
        isolate_the_primary,
        cut_one_way,
        partial_partition,
        swizzle,
        slow_links,
        restart_in_turn,
        fail_a_disk,
        fill_a_disk,
        set_a_clock,
        replace_a_replica,
        flip_a_bit,
    )
}
