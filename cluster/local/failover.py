"""Measure from outside how long a group has no primary.

The time starts at the fault. It stops when the first request sent after the fault is acknowledged,
which means that a quorum has committed it under a new primary.

    python -m cluster.local.failover kill [--rounds 100]       or pause, or hand-over
"""

from __future__ import annotations

import argparse
import asyncio
import signal
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from statistics import median, quantiles
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from cluster.local.group import leaders, local_group
from cluster.local.web import Unreachable, ask
from fusee.admin.status.poll import ask as ask_replica
from fusee.base.addresses import join_address
from fusee.wire.admin_messages import HandOver, OperationStarted

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cluster.local.group import Group, Replica

LIMIT_S = 120.0
HANDOVER_S = 60.0
"""Functions that run have two seconds to end."""
SETTLE_S = 0.5
"""Who has just come back is still busy with that."""


class NoSuccessor(Exception):
    """The group committed nothing after the fault."""


@dataclass(frozen=True)
class Failover:
    """One change of the primary."""

    old: str
    new: str
    took_ms: float


Strike = Callable[["Replica"], Awaitable[float]]
"""Ends the lead of a replica; returns when that began, by `time.perf_counter`."""


async def fail_over(group: Group, strike: Strike) -> Failover:
    """Strike the primary of a complete group; return how long it took. Raises `NoSuccessor`."""
    old = await group.complete()
    others = [replica for replica in group.alive if replica.place.name != old]
    struck = await strike(group[old])
    pings = [
        asyncio.create_task(_commit(replica, f"ping-{time.time_ns()}-{replica.place.name}"))
        for replica in others
    ]
    try:
        async with asyncio.timeout(LIMIT_S):
            await asyncio.wait(pings, return_when=asyncio.FIRST_COMPLETED)
    except TimeoutError:
        raise NoSuccessor(f"no commit for {LIMIT_S:g} s after {old} was struck") from None
    finally:
        took_ms = (time.perf_counter() - struck) * 1e3
        for ping in pings:
            ping.cancel()
        await asyncio.gather(*pings, return_exceptions=True)
    new = await group.until(
        lambda said: any(name != old for name in leaders(said)),
        f"nobody leads after {old}",
    )
    return Failover(old, next(name for name in new if name != old), took_ms)


async def kill(primary: Replica) -> float:
    """`kill -9`: the system closes its connections, which the others notice."""
    begun = time.perf_counter()
    primary.process.send(signal.SIGKILL)
    return begun


async def pause(primary: Replica) -> float:
    """A machine that hangs: nobody is told, and only silence speaks."""
    begun = time.perf_counter()
    primary.process.send(signal.SIGSTOP)
    return begun


async def hand_over(primary: Replica) -> float:
    """What an operator does before a restart. Raises `NoSuccessor` where it is refused."""
    standing = await primary.standing()
    if standing is None:
        raise NoSuccessor(f"{primary.place.name} does not answer")
    to = (standing.slot + 1) % len(standing.members)
    question = HandOver(standing.group_id, standing.view, to)
    address = join_address(*primary.place.listens)
    begun = time.perf_counter()
    answer = await ask_replica(address, question, timeout_s=HANDOVER_S)
    if not isinstance(answer, OperationStarted):
        raise NoSuccessor(f"{primary.place.name} does not hand over: {answer}")
    return begun


async def _commit(replica: Replica, name: str) -> None:
    """Return when something new is committed."""
    while True:
        try:
            status, _ = await ask(replica.place.web, "POST", f"/pings/{name}", timeout_s=LIMIT_S)
        except Unreachable:
            status = 0
        if status == 200:
            return
        await asyncio.sleep(0.001)


def summary(took_ms: Sequence[float]) -> str:
    """Median and the slow end."""
    if len(took_ms) < 2:
        return f"{took_ms[0]:.0f} ms"
    p99 = quantiles(took_ms, n=100, method="inclusive")[-1]
    return (
        f"median {median(took_ms):.0f} ms, p99 {p99:.0f} ms, longest {max(took_ms):.0f} ms"
        f" of {len(took_ms)}"
    )


STRIKES = {"kill": kill, "pause": pause, "hand-over": hand_over}


async def measure(directory: Path, strike: str, rounds: int, settle_s: float) -> list[float]:
    """Strike one primary after the other; return the milliseconds of each."""
    took_ms: list[float] = []
    async with local_group(directory, isolated=False, has_links=False) as group:
        for _ in range(rounds):
            await group.complete()
            await asyncio.sleep(settle_s)
            failover = await fail_over(group, STRIKES[strike])
            took_ms.append(failover.took_ms)
            process = group[failover.old].process
            if strike != "hand-over":
                # A paused primary is killed too. If it came back, the group would back off (N-14).
                await process.kill()
                await process.start()
    return took_ms


def main() -> None:
    """Measure, with nothing between the replicas."""
    parser = argparse.ArgumentParser(prog="python -m cluster.local.failover")
    parser.add_argument("strike", choices=STRIKES)
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--settle", type=float, default=SETTLE_S, help="seconds between rounds")
    given = parser.parse_args()
    with TemporaryDirectory(prefix=".fusee-failover-", dir=".") as scratch:
        took_ms = asyncio.run(measure(Path(scratch), given.strike, given.rounds, given.settle))
    print(f"{given.strike}: {summary(took_ms)}")
    print(" ".join(f"{one:.0f}" for one in took_ms))


if __name__ == "__main__":
    main()
