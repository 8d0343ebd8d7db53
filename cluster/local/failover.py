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
"""The time limit for a handover, which gives running steps two seconds to finish."""
SETTLE_S = 0.5
"""A pause between rounds, in which the restarted replica catches up."""


class NoSuccessor(Exception):
    """The group committed nothing after the fault."""


@dataclass(frozen=True)
class Failover:
    """One change of the primary."""

    old: str
    new: str
    took_ms: float


Strike = Callable[["Replica"], Awaitable[float]]
"""A fault that removes a primary. It returns its start time, from `time.perf_counter`."""


async def fail_over(group: Group, strike: Strike) -> Failover:
    """Apply a fault to a healthy group's primary and time the failover. Raises `NoSuccessor`."""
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
        raise NoSuccessor(f"no commit within {LIMIT_S:g} s of the fault on {old}") from None
    finally:
        took_ms = (time.perf_counter() - struck) * 1e3
        for ping in pings:
            ping.cancel()
        await asyncio.gather(*pings, return_exceptions=True)
    new = await group.until(
        lambda said: any(name != old for name in leaders(said)),
        f"no primary has replaced {old}",
    )
    return Failover(old, next(name for name in new if name != old), took_ms)


async def kill(primary: Replica) -> float:
    """Send SIGKILL. The kernel closes the connections, so the backups notice at once."""
    begun = time.perf_counter()
    primary.process.send(signal.SIGKILL)
    return begun


async def pause(primary: Replica) -> float:
    """Send SIGSTOP, as if the machine hung. The backups notice only by a timeout."""
    begun = time.perf_counter()
    primary.process.send(signal.SIGSTOP)
    return begun


async def hand_over(primary: Replica) -> float:
    """Request a handover, as before a planned restart. Raises `NoSuccessor` if it is refused."""
    standing = await primary.standing()
    if standing is None:
        raise NoSuccessor(f"{primary.place.name} does not answer")
    to = (standing.slot + 1) % len(standing.members)
    question = HandOver(standing.group_id, standing.view, to)
    address = join_address(*primary.place.listens)
    begun = time.perf_counter()
    answer = await ask_replica(address, question, timeout_s=HANDOVER_S)
    if not isinstance(answer, OperationStarted):
        raise NoSuccessor(f"{primary.place.name} refused the handover: {answer}")
    return begun


async def _commit(replica: Replica, name: str) -> None:
    """Retry a request until the group commits it."""
    while True:
        try:
            status, _ = await ask(replica.place.web, "POST", f"/pings/{name}", timeout_s=LIMIT_S)
        except Unreachable:
            status = 0
        if status == 200:
            return
        await asyncio.sleep(0.001)


def summary(took_ms: Sequence[float]) -> str:
    """Format the median, the 99th percentile and the maximum."""
    if len(took_ms) < 2:
        return f"{took_ms[0]:.0f} ms"
    p99 = quantiles(took_ms, n=100, method="inclusive")[-1]
    return (
        f"median {median(took_ms):.0f} ms, p99 {p99:.0f} ms, longest {max(took_ms):.0f} ms"
        f" in {len(took_ms)} failovers"
    )


STRIKES = {"kill": kill, "pause": pause, "hand-over": hand_over}


async def measure(directory: Path, strike: str, rounds: int, settle_s: float) -> list[float]:
    """Apply a fault to each new primary in turn. Return the failover times in milliseconds."""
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
    """Measure failovers on loopback, without relays between the replicas."""
    parser = argparse.ArgumentParser(prog="python -m cluster.local.failover")
    parser.add_argument("strike", choices=STRIKES, help="what to do to the primary")
    parser.add_argument("--rounds", type=int, default=20, help="number of failovers")
    parser.add_argument("--settle", type=float, default=SETTLE_S, help="seconds between rounds")
    given = parser.parse_args()
    with TemporaryDirectory(prefix=".fusee-failover-", dir=".") as scratch:
        took_ms = asyncio.run(measure(Path(scratch), given.strike, given.rounds, given.settle))
    print(f"{given.strike}: {summary(took_ms)}")
    print(" ".join(f"{one:.0f}" for one in took_ms))


if __name__ == "__main__":
    main()
