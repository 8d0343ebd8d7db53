"""Commands for a running group, such as `kill primary`, `cut a b` and `slow a b 50`.

Each command is one line and returns one text. The terminals and the crash tests all use them.
"""

from __future__ import annotations

import asyncio
import signal
from typing import TYPE_CHECKING

from cluster.local import disks
from cluster.local.failover import fail_over, hand_over
from cluster.local.group import leaders

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from cluster.local.group import Group, Replica

HELP = """\
R is a replica's name, or `primary`, or `backup`.
  status               who leads, and how far everybody is
  hand-over            the primary lets another one lead
  kill R               SIGKILL
  stop R               SIGTERM: it hands over and closes in good order
  start R              start it again
  pause R [MS]         SIGSTOP, for so long or until `resume`
  resume R             SIGCONT
  cut R R              nothing passes between the two
  cut-one-way R R      the second hears nothing of the first
  isolate R            it hears nobody, and nobody hears it
  slow R R MS          what the first says reaches the second so much later
  heal                 every link is whole and fast again
  fill R               no space is left on its disk; needs --disks
  empty R              there is space again
  fail R               the next write or flush of its disk fails with EIO"""


class NoSuchVerb(ValueError):
    """The command is not valid. The message lists the valid ones."""


class Verbs:
    """Executes commands on one group."""

    def __init__(self, group: Group) -> None:
        self._group = group
        self._verbs: dict[str, tuple[Callable[..., Awaitable[str]], int, int]] = {
            "status": (self._status, 0, 0),
            "hand-over": (self._hand_over, 0, 0),
            "kill": (self._kill, 1, 0),
            "stop": (self._stop, 1, 0),
            "start": (self._start, 1, 0),
            "pause": (self._pause, 1, 1),
            "resume": (self._resume, 1, 0),
            "cut": (self._cut, 2, 0),
            "cut-one-way": (self._cut_one_way, 2, 0),
            "isolate": (self._isolate, 1, 0),
            "slow": (self._slow, 2, 1),
            "heal": (self._heal, 0, 0),
            "fill": (self._fill, 1, 0),
            "empty": (self._empty, 1, 0),
            "fail": (self._fail, 1, 0),
        }

    async def do(self, line: str) -> str:
        """Do what a line says and return what to tell. Raises `NoSuchVerb`, `disks.NoFault`."""
        verb, *words = line.split() or ["help"]
        if verb not in self._verbs:
            raise NoSuchVerb(HELP)
        method, replicas, numbers = self._verbs[verb]
        if not replicas <= len(words) <= replicas + numbers:
            raise NoSuchVerb(f"{verb} takes other words than {' '.join(words) or 'none'}\n{HELP}")
        try:
            more = [float(word) for word in words[replicas:]]
        except ValueError:
            raise NoSuchVerb(f"{words[replicas]} is no number of milliseconds") from None
        return await method(*[await self._replica(word) for word in words[:replicas]], *more)

    async def _replica(self, word: str) -> Replica:
        group = self._group
        if word in ("primary", "backup"):
            primary = await group.primary()
            backups = [r for r in group.alive if r.place.name != primary]
            return group[primary] if word == "primary" else backups[0]
        if word not in group.replicas:
            raise NoSuchVerb(f"{word} is no replica; there are {', '.join(group.replicas)}")
        return group[word]

    async def _status(self) -> str:
        said = await self._group.standings()
        lines: list[str] = []
        for name, one in said.items():
            web = "http://{}:{}".format(*self._group[name].place.web)
            if one is None:
                is_alive = self._group[name].process.is_alive
                lines.append(f"{name}  {web}  {'does not answer' if is_alive else 'not running'}")
                continue
            part = "primary" if name in leaders(said)[:1] else one.status
            lines.append(
                f"{name}  {web}  {part}  view {one.view}"
                f"  durable {one.durable_op}  committed {one.commit_op}"
            )
        cut = ", ".join(
            f"{a} to {b}" for a, b in self._group.links if self._group.links[a, b].is_cut
        )
        return "\n".join(lines + ([f"cut: {cut}"] if cut else []))

    async def _hand_over(self) -> str:
        failover = await fail_over(self._group, hand_over)
        return f"{failover.new} leads, its first commit came after {failover.took_ms:.0f} ms"

    async def _kill(self, replica: Replica) -> str:
        await replica.process.kill()
        return f"{replica.place.name} is dead"

    async def _stop(self, replica: Replica) -> str:
        await replica.process.close()
        return f"{replica.place.name} has ended"

    async def _start(self, replica: Replica) -> str:
        if replica.process.is_alive:
            return f"{replica.place.name} is running"
        await replica.process.start()
        return f"{replica.place.name} starts"

    async def _pause(self, replica: Replica, for_ms: float | None = None) -> str:
        replica.process.send(signal.SIGSTOP)
        if for_ms is None:
            return f"{replica.place.name} stands still"
        await asyncio.sleep(for_ms / 1e3)
        await self._resume(replica)
        return f"{replica.place.name} stood still for {for_ms:g} ms"

    async def _resume(self, replica: Replica) -> str:
        replica.process.send(signal.SIGCONT)
        return f"{replica.place.name} goes on"

    async def _cut_one_way(self, one: Replica, other: Replica) -> str:
        if one is other:
            raise NoSuchVerb("a link has two ends")
        self._group.links[one.place.name, other.place.name].cut()
        return f"{other.place.name} hears nothing of {one.place.name}"

    async def _cut(self, one: Replica, other: Replica) -> str:
        await self._cut_one_way(one, other)
        await self._cut_one_way(other, one)
        return f"nothing passes between {one.place.name} and {other.place.name}"

    async def _isolate(self, replica: Replica) -> str:
        for pair in self._group.links:
            if replica.place.name in pair:
                self._group.links[pair].cut()
        return f"{replica.place.name} is alone"

    async def _slow(self, one: Replica, other: Replica, by_ms: float = 50.0) -> str:
        if one is other:
            raise NoSuchVerb("a link has two ends")
        self._group.links[one.place.name, other.place.name].delay_s = by_ms / 1e3
        return f"{other.place.name} hears {one.place.name} {by_ms:g} ms late"

    async def _heal(self) -> str:
        self._group.links.heal()
        return "every link is whole"

    async def _fill(self, replica: Replica) -> str:
        disks.fill(replica)
        return f"no space is left on the disk of {replica.place.name}"

    async def _empty(self, replica: Replica) -> str:
        disks.empty(replica)
        return f"there is space on the disk of {replica.place.name}"

    async def _fail(self, replica: Replica) -> str:
        await disks.fail(replica)
        return f"a write of {replica.place.name} has failed"
