"""The server demo: kill and pause workers and their server under load, then check the result.

    python -m cluster.local.server_demo [--dir DIR] [--rounds 1] [--rate 30]

The exit code is 0 if every check passes, 1 if a check or the demo fails, and 130 on Ctrl-C.
"""

from __future__ import annotations

import argparse
import asyncio
import signal
import sys
import time
from contextlib import AsyncExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.local.children import Child
from cluster.local.demo import DEADLINE_S, Timeline, judge, run_demo, say
from cluster.local.group import payment_service
from cluster.local.load import Customers
from cluster.local.ports import free_ports
from cluster.local.server import LocalServer
from examples.checkout.__main__ import shown
from examples.checkout.payment_client import URL_VARIABLE

if TYPE_CHECKING:
    from cluster.local.load import Ledger

WORKERS = 3
LEASE_S = 1.0
"""Shorter than the default, so that the demo need not wait long for a paused worker."""
PAUSE_S = 2 * LEASE_S
ORDERS_BETWEEN_FAULTS_S = 0.5


@dataclass
class Faults:
    """Each method injects one fault, and returns once all workers share the shards again."""

    server: LocalServer
    workers: list[Child]
    ledger: Ledger
    story: Timeline

    async def kill_worker(self, number: int) -> None:
        """Send SIGKILL to a worker. Its socket closes, so its shards move at once."""
        self._tell(f"worker {number + 1} killed")
        await self.workers[number].kill()
        await self._until_shared("the others have its shards", WORKERS - 1)
        await self.workers[number].start()
        await self._until_shared("it has restarted")

    async def pause_worker(self, number: int) -> None:
        """Pause a worker beyond its lease. It wakes up with runs that it no longer owns."""
        self._tell(f"worker {number + 1} paused")
        self.workers[number].send(signal.SIGSTOP)
        await self._until_shared(
            "its lease has lapsed, and the others have its shards", WORKERS - 1
        )
        await asyncio.sleep(LEASE_S)
        self.workers[number].send(signal.SIGCONT)
        await self._until_shared("it has woken up and joined again")

    async def kill_server(self) -> None:
        """Send SIGKILL to the server. The workers' steps go on."""
        self._tell("the server killed")
        await self.server.process.kill()
        await self.server.process.start()
        await self._until_shared("it has restarted, and the workers have reclaimed their shards")

    async def pause_server(self) -> None:
        """Pause the server until every lease has lapsed."""
        self._tell(f"the server paused for {PAUSE_S:g} s")
        self.server.process.send(signal.SIGSTOP)
        await asyncio.sleep(PAUSE_S)
        self.server.process.send(signal.SIGCONT)
        await self._until_shared("it has woken up")

    async def kill_all(self) -> None:
        """Send SIGKILL to the server and to every worker."""
        self._tell("the server and all workers killed")
        processes = [self.server.process, *self.workers]
        await asyncio.gather(*(process.kill() for process in processes))
        for process in processes:
            await process.start()
        await self._until_shared("all have restarted")

    def _tell(self, fault: str) -> None:
        self.story.tell(f"{fault} with {self.ledger.waiting} orders in flight")

    async def _until_shared(self, event: str, workers: int = WORKERS) -> None:
        begun = time.monotonic()
        report = await self.server.balanced(workers)
        shares = "+".join(str(len(worker.leases)) for worker in report.workers)
        self.story.tell(f"  {event} after {time.monotonic() - begun:.2f} s; shards {shares}")
        await asyncio.sleep(ORDERS_BETWEEN_FAULTS_S)


async def run(directory: Path, rounds: int, rate: float) -> int:
    """Run the demo in an empty directory; return the exit code."""
    task = asyncio.current_task()
    assert task is not None
    # `make` and service managers stop a process with SIGTERM.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    story = Timeline()
    say(f"checkout: a server and {WORKERS} workers, lease {LEASE_S:g} s, in {shown(directory)}")
    log, ports = directory / "payments.jsonl", free_ports(WORKERS)
    async with asyncio.timeout(DEADLINE_S), AsyncExitStack() as stack:
        payments = await stack.enter_async_context(payment_service(log, "127.0.0.1"))
        server = LocalServer(directory, LEASE_S)
        workers = [
            Child(
                "cluster.local.worker",
                *(server.url, str(port)),
                log=directory / f"worker-{number}.log",
                enter=(),
                **{URL_VARIABLE: payments},
            )
            for number, port in enumerate(ports, 1)
        ]
        for process in (server.process, *workers):
            await stack.enter_async_context(process)
            await process.start()
        await server.balanced(WORKERS)
        story.tell("the workers share the 64 shards")
        customers = Customers([("127.0.0.1", port) for port in ports])
        faults = Faults(server, workers, customers.ledger, story)
        async with customers.ordering(rate):
            await asyncio.sleep(ORDERS_BETWEEN_FAULTS_S)
            for number in range(rounds):
                await faults.kill_worker(number % WORKERS)
                await faults.pause_worker((number + 1) % WORKERS)
                await faults.kill_server()
                await faults.pause_server()
                await faults.kill_all()
        story.tell(f"{len(customers.ledger.receipts):,} orders have finished")
        return 0 if judge(customers.ledger, log) else 1


def main() -> int:
    """Run the demo; return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--dir", type=Path, help="an empty directory to work in")
    parser.add_argument("--rounds", type=int, default=1, help="how often to inject each fault")
    parser.add_argument("--rate", type=float, default=30, help="orders per second")
    given = parser.parse_args()
    return run_demo(given.dir, lambda place: run(place.absolute(), given.rounds, given.rate))


if __name__ == "__main__":
    sys.exit(main())
