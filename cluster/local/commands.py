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
  status               show each replica's role and log position
  hand-over            make another replica the primary
  kill R               kill R with SIGKILL
  stop R               stop R cleanly with SIGTERM; a primary hands over first
  start R              start R again
  pause R [MS]         pause R with SIGSTOP, for MS milliseconds or until `resume`
  resume R             resume R with SIGCONT
  cut R R              block traffic between two replicas
  cut-one-way R R      block traffic from the first replica to the second
  isolate R            block traffic between R and all other replicas
  slow R R MS          delay traffic from the first replica to the second by MS milliseconds
  heal                 remove all cuts and delays
  fill R               fill R's disk; needs `up --disks`
  empty R              free the space that `fill` used
  fail R               make R's next write or flush fail with EIO"""


class UnknownCommand(ValueError):
    """The command is not valid. The message lists the valid ones."""


class CommandRunner:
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
        """Execute a command and return its reply. Raises `UnknownCommand` or `disks.NoFault`."""
        verb, *words = line.split() or ["help"]
        if verb not in self._verbs:
            raise UnknownCommand(HELP)
        method, replicas, numbers = self._verbs[verb]
        if not replicas <= len(words) <= replicas + numbers:
            raise UnknownCommand(f"wrong number of arguments for {verb}\n{HELP}")
        try:
            more = [float(word) for word in words[replicas:]]
        except ValueError:
            raise UnknownCommand(f"{words[replicas]} is not a number of milliseconds") from None
        return await method(*[await self._replica(word) for word in words[:replicas]], *more)

    async def _replica(self, word: str) -> Replica:
        group = self._group
        if word in ("primary", "backup"):
            primary = await group.primary()
            backups = [r for r in group.alive if r.place.name != primary]
            return group[primary] if word == "primary" else backups[0]
        if word not in group.replicas:
            raise UnknownCommand(
                f"no replica is named {word}; use one of {', '.join(group.replicas)}"
            )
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
        return f"{failover.new} is the new primary; first commit after {failover.took_ms:.0f} ms"

    async def _kill(self, replica: Replica) -> str:
        await replica.process.kill()
        return f"{replica.place.name} was killed"

    async def _stop(self, replica: Replica) -> str:
        await replica.process.close()
        return f"{replica.place.name} has stopped"

    async def _start(self, replica: Replica) -> str:
        if replica.process.is_alive:
            return f"{replica.place.name} is already running"
        await replica.process.start()
        return f"{replica.place.name} is starting"

    async def _pause(self, replica: Replica, for_ms: float | None = None) -> str:
        replica.process.send(signal.SIGSTOP)
        if for_ms is None:
            return f"{replica.place.name} is paused"
        await asyncio.sleep(for_ms / 1e3)
        await self._resume(replica)
        return f"{replica.place.name} was paused for {for_ms:g} ms"

    async def _resume(self, replica: Replica) -> str:
        replica.process.send(signal.SIGCONT)
        return f"{replica.place.name} has resumed"

    async def _cut_one_way(self, one: Replica, other: Replica) -> str:
        if one is other:
            raise UnknownCommand("name two different replicas")
        self._group.links[one.place.name, other.place.name].cut()
        return f"traffic from {one.place.name} to {other.place.name} is blocked"

    async def _cut(self, one: Replica, other: Replica) -> str:
        await self._cut_one_way(one, other)
        await self._cut_one_way(other, one)
        return f"traffic between {one.place.name} and {other.place.name} is blocked"

    async def _isolate(self, replica: Replica) -> str:
        for pair in self._group.links:
            if replica.place.name in pair:
                self._group.links[pair].cut()
        return f"{replica.place.name} is isolated"

    async def _slow(self, one: Replica, other: Replica, by_ms: float = 50.0) -> str:
        if one is other:
            raise UnknownCommand("name two different replicas")
        self._group.links[one.place.name, other.place.name].delay_s = by_ms / 1e3
        return f"traffic from {one.place.name} to {other.place.name} is delayed by {by_ms:g} ms"

    async def _heal(self) -> str:
        self._group.links.heal()
        return "all links are restored"

    async def _fill(self, replica: Replica) -> str:
        disks.fill(replica)
        return f"the disk of {replica.place.name} is full"

    async def _empty(self, replica: Replica) -> str:
        disks.empty(replica)
        return f"the disk of {replica.place.name} has free space again"

    async def _fail(self, replica: Replica) -> str:
        await disks.fail(replica)
        return f"a write or flush of {replica.place.name} failed with EIO"
