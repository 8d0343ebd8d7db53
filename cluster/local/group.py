"""A group of replicas on this machine, each a process with the shop's web server.

    async with local_group(directory, size=3) as group:
        primary = await group.primary()
        await group[primary].process.kill()
        ...

Everything ends with the block, and with our process, however that ends.
"""

from __future__ import annotations

import asyncio
import time
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from cluster.local import disks
from cluster.local.bootstrap import found
from cluster.local.children import Child
from cluster.local.layout import NoNamespaces, Place, namespaces, plain_places
from cluster.local.links import Links
from examples.checkout.children import child
from examples.checkout.payment_client import URL_VARIABLE
from fusee.admin.status.poll import NoAnswer, ask
from fusee.base.addresses import join_address
from fusee.wire.admin_messages import GetStatus, ReplicaCondition, StatusReply

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
    from pathlib import Path

NAMES = "abcde"
LOOK_S = 0.02
"""The polling interval while waiting for the group."""
READY_S = 60.0
LAG_OPS_MAX = 64
"""How far a replica may lag and still count as caught up. Under load there is always some lag."""


class NotReady(Exception):
    """The group did not reach the expected state. The message quotes the replicas' status."""


Standings = dict[str, StatusReply | None]
"""Each replica's status, or None if it does not answer."""


@dataclass(frozen=True)
class Replica:
    """One replica: its addresses and its process."""

    place: Place
    process: Child
    directory: Path
    """The path of its directory, as seen from this process."""
    has_own_disk: bool = False

    async def standing(self) -> StatusReply | None:
        """Return the replica's status, or None if it does not answer."""
        if not self.process.is_alive:
            return None
        try:
            said = await ask(join_address(*self.place.listens), GetStatus())
        except NoAnswer:
            return None
        return said if isinstance(said, StatusReply) else None


class Group:
    """The replicas by name, and the links between them."""

    def __init__(self, replicas: Sequence[Replica], links: Links, payments: Path) -> None:
        self.replicas = {replica.place.name: replica for replica in replicas}
        self.links = links
        self.payments = payments
        """The payment service's log."""

    def __getitem__(self, name: str) -> Replica:
        return self.replicas[name]

    @property
    def alive(self) -> list[Replica]:
        """The replicas whose process exists."""
        return [replica for replica in self.replicas.values() if replica.process.is_alive]

    async def standings(self) -> Standings:
        """Request the status of all replicas concurrently."""
        said = await asyncio.gather(*(replica.standing() for replica in self.replicas.values()))
        return dict(zip(self.replicas, said, strict=True))

    async def primary(self) -> str:
        """Wait until there is a primary, and return its name. Raises `NotReady`."""
        return (await self.until(lambda said: bool(leaders(said)), "the group has no primary"))[0]

    async def complete(self) -> str:
        """Wait until all replicas are in one view and caught up. Return the primary's name."""
        return (await self.until(_is_complete, "not all replicas are caught up"))[0]

    async def level(self) -> None:
        """Wait until every replica has the whole log on disk. Stop the load first."""
        await self.until(_is_level, "the replicas' logs differ in length")

    async def until(self, claim: Callable[[Standings], bool], trouble: str) -> list[str]:
        """Poll until `claim` holds for the statuses, and return the primaries.

        Raises `NotReady` after `READY_S`, with `trouble` as the start of its message.
        """
        deadline = time.monotonic() + READY_S
        while not claim(said := await self.standings()):
            if time.monotonic() > deadline:
                raise NotReady(f"{trouble} after {READY_S:g} s\n{self._told(said)}")
            await asyncio.sleep(LOOK_S)
        return leaders(said)

    def _told(self, said: Standings) -> str:
        return "\n".join(
            f"{name}: {said[name] or 'no answer'}\n{replica.process.last_words()}"
            for name, replica in self.replicas.items()
        )


def leaders(said: Standings) -> list[str]:
    """Return the replicas that report being primary, the one with the latest view first."""
    leading = [(one.view, name) for name, one in said.items() if one and one.is_leading]
    return [name for _, name in sorted(leading, reverse=True)]


def _is_complete(said: Standings) -> bool:
    up = [one for one in said.values() if one and one.status == ReplicaCondition.NORMAL]
    if len(up) < len(said) or len({one.view for one in up}) > 1 or not leaders(said):
        return False
    heads = [one.durable_op for one in up]
    return max(heads) - min(heads) <= LAG_OPS_MAX


def _is_level(said: Standings) -> bool:
    ends = {
        end
        for one in said.values()
        for end in ((one.head_op, one.durable_op, one.commit_op) if one else (None,))
    }
    return len(ends) == 1 and None not in ends


@asynccontextmanager
async def local_group(
    directory: Path,
    *,
    size: int = 3,
    isolated: bool = True,
    has_links: bool = True,
    own_disks: bool = False,
    program: str = "cluster.local.replica",
    variables: Mapping[str, str] | None = None,
) -> AsyncGenerator[Group]:
    """Create and start a group in an empty directory, together with its payment service.

    Yields once all processes have started. Use `Group.complete` to wait until they are ready.

    Args:
        directory: Where the replicas keep their data and output.
        size: The number of replicas.
        isolated: Use network namespaces if this machine allows them.
        has_links: If False, replicas connect directly on loopback, without relays.
        own_disks: Give each replica a small disk. Raises `NoNamespaces` if that is impossible.
        program: The module that each replica runs.
        variables: Further variables for its environment.
    """
    names = NAMES[:size]
    async with AsyncExitStack() as held:
        places = plain_places(names, has_links=has_links)
        if isolated and has_links:
            with suppress(NoNamespaces):  # Fall back to loopback ports.
                places = held.enter_context(namespaces(names))
        if own_disks:
            for place in places:
                disks.attach(place, directory / place.name, directory / f"{place.name}.disk")
        found(places, directory)
        links = await held.enter_async_context(Links({p.name: p.listens for p in places}))
        if has_links:
            for place in places:
                await links.lead(place.group, place.name)
        log = directory / "payments.jsonl"
        url = await held.enter_async_context(payment_service(log, places[0].outside))
        replicas = [_replica(program, place, places, directory, url, own_disks) for place in places]
        for replica in replicas:
            await held.enter_async_context(replica.process)
            await replica.process.start(**(variables or {}))
        yield Group(replicas, links, log)


def _replica(
    program: str,
    place: Place,
    places: Sequence[Place],
    directory: Path,
    payments: str,
    has_own_disk: bool,
) -> Replica:
    process = Child(
        program,
        place.name,
        *("--dir", str(directory.absolute() / place.name)),
        *("--web", join_address(*place.web)),
        *("--listen", join_address(*place.listens)),
        *("--group", ",".join(f"{p.name}={join_address(*p.group)}" for p in places)),
        log=directory / f"{place.name}.log",
        enter=place.enter,
        **{URL_VARIABLE: payments},
    )
    return Replica(place, process, place.directory(directory), has_own_disk)


@asynccontextmanager
async def payment_service(log: Path, host: str) -> AsyncGenerator[str]:
    """Run the payment service; yield its URL."""
    async with child("payments", str(log), host) as service:
        assert service.stdout is not None
        yield (await service.stdout.readline()).decode().strip()
