"""The demo of fleets: kill each part of a deployment and move a workflow, then check the result.

    python -m cluster.local.fleets_demo [--dir DIR] [--rounds 1] [--rate 10]

The exit code is 0 if every check passes, 1 if a check or the demo fails, and 130 on Ctrl-C.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import signal
import sys
import time
from collections import Counter
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.local.bootstrap import found
from cluster.local.children import ROOT, Child
from cluster.local.demo import DEADLINE_S, Timeline, judge, run_demo, say, show_proofs
from cluster.local.group import READY_S, Group, NotReady, Replica, payment_service
from cluster.local.layout import plain_places
from cluster.local.links import Links
from cluster.local.ports import free_ports
from cluster.local.rollout import call
from cluster.local.shop_demo import BoundedCustomers
from cluster.local.step_log import StepLog, shares
from examples.checkout.__main__ import DemoBroken, shown
from examples.checkout.payment_client import URL_VARIABLE
from examples.checkout.proofs import Proof
from fusee.admin.status.poll import NoAnswer
from fusee.api.requests import ListFleetsRequest
from fusee.base.addresses import join_address

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from cluster.local.layout import Place
    from cluster.local.load import Ledger
    from cluster.local.step_log import StepNote

SHOP, BILLING, WAREHOUSE, POOL = "shop", "billing", "warehouse", "payments"
"""The three fleets and the pool. Their processes are called "shop-1", "shop-2" and so on."""
WAREHOUSE_PROGRAM = ROOT / "examples/typescript_shop/dist/warehouse.js"
STEP_POLL_S = 0.005
"""Shorter than most calls of the payment service, so that a kill usually interrupts one."""
FLEET_POLL_S = 0.2
ORDERS_BETWEEN_FAULTS_S = 2.0


def names_of(part: str) -> list[str]:
    """Return the names of the two processes of a fleet or of the pool."""
    return [f"{part}-1", f"{part}-2"]


def part_of(note: StepNote) -> str:
    """Return the fleet or the pool in which a step ran."""
    return note.process.partition("-")[0]


def create_server(place: Place, places: Sequence[Place], directory: Path) -> Replica:
    """Return one of the replicated servers. Its workers connect to `place.web`."""
    process = Child(
        "cluster.local.fusee_command",
        *("server", "--dir", str(place.directory(directory)), "--listen", join_address(*place.web)),
        log=directory / f"{place.name}.log",
        FUSEE_CONFIG=os.devnull,
        FUSEE_CLUSTER_ME=place.name,
        FUSEE_CLUSTER_REPLICAS=",".join(f"{p.name}={join_address(*p.group)}" for p in places),
    )
    return Replica(place, process, place.directory(directory))


def create_processes(
    given: argparse.Namespace, directory: Path, ports: Sequence[int], common: Mapping[str, str]
) -> dict[str, Child]:
    """Return the workers and the pool's processes by name. Python's workers take the ports."""
    free, processes = iter(ports), dict[str, Child]()
    for part in (SHOP, BILLING, WAREHOUSE, POOL):
        for name in names_of(part):
            variables = {**common, "FUSEE_WORKER_NAME": name}
            command: list[str] = [given.shop]
            if part != POOL:
                variables["FUSEE_FLEET"] = part
            if part == WAREHOUSE:
                command = ["cluster.local.program", "node", str(given.warehouse)]
            elif part != POOL:
                command.append(str(next(free)))
            processes[name] = Child(*command, log=directory / f"{name}.log", enter=(), **variables)
    return processes


@dataclass
class Deployment:
    """Each fault returns once the part that it has hit runs steps again."""

    servers: Group
    processes: Mapping[str, Child]
    steps: StepLog
    ledger: Ledger
    story: Timeline

    async def start_fleets(self, *fleets: str) -> None:
        """Start the workers of fleets, and wait until the servers list them."""
        for fleet in fleets:
            for name in names_of(fleet):
                await self.processes[name].start()
        deadline = time.monotonic() + READY_S
        while True:
            with suppress(NoAnswer, DemoBroken):  # The servers may be changing their primary.
                known = await call(self.servers, ListFleetsRequest())
                if {one.name for one in known if one.workers == 2} >= set(fleets):
                    return
            for fleet in fleets:
                self._check_patience(names_of(fleet), deadline, "the servers list no two workers")
            await asyncio.sleep(FLEET_POLL_S)

    async def next_step_on(self, *names: str) -> StepNote:
        """Wait until one of these processes begins a step."""
        seen, deadline = len(self.steps.read()), time.monotonic() + READY_S
        while not (new := [one for one in self.steps.read()[seen:] if one.process in names]):
            self._check_patience(names, deadline, "no step has begun")
            await asyncio.sleep(STEP_POLL_S)
        return new[-1]

    def _check_patience(self, names: Sequence[str], deadline: float, trouble: str) -> None:
        """Raise `NotReady` if one of the processes has ended, or if the deadline has passed."""
        processes = [self.processes[name] for name in names]
        if not all(process.is_alive for process in processes):
            trouble = "a process has ended by itself"
        elif time.monotonic() < deadline:
            return
        output = "\n".join(process.last_words() for process in processes)
        raise NotReady(f"{' and '.join(names)}: {trouble}\n{output}")

    async def kill_primary(self) -> None:
        """Send SIGKILL to the server that is the primary, and start it again."""
        await asyncio.sleep(ORDERS_BETWEEN_FAULTS_S)
        old = await self.servers.complete()
        self.story.tell(f"server {old}, the primary, killed with {self._in_flight}")
        await self.servers[old].process.kill()
        new = await self.servers.primary()
        await self.next_step_on(*names_of(POOL))
        await self.servers[old].process.start()
        await self.servers.complete()
        self.story.tell(f"  {new} took over, and {old} is back")

    async def kill_member(self, part: str) -> None:
        """Send SIGKILL to a process that has just begun a step, and start it again."""
        await asyncio.sleep(ORDERS_BETWEEN_FAULTS_S)
        note = await self.next_step_on(*names_of(part))
        victim, (other,) = note.process, set(names_of(part)) - {note.process}
        await self.processes[victim].kill()
        self.story.tell(f"{victim} killed as it began {note.step} {note.key}; {self._in_flight}")
        await self.next_step_on(other)
        await self.processes[victim].start()
        await self.next_step_on(victim)
        self.story.tell(f"  {other} went on, and {victim} runs steps again")

    async def move_checkouts(self) -> slice:
        """Start a second Python fleet, and give it the checkouts. Return the notes of that time."""
        await self.start_fleets(BILLING)
        self.story.tell(f"the fleet {BILLING} has started, and also has the workflow checkout")
        first = len(self.steps.read())
        await self.next_step_on(*names_of(SHOP))
        self.story.tell(f"$ fusee fleet move checkout --to {BILLING}    # {self._in_flight}")
        await self.fusee("fleet", "move", "checkout", "--to", BILLING)
        await self.next_step_on(*names_of(BILLING))
        self.story.tell("$ fusee fleet list")
        await self.fusee("fleet", "list")
        await asyncio.sleep(ORDERS_BETWEEN_FAULTS_S)
        return slice(first, len(self.steps.read()))

    async def fusee(self, *arguments: str) -> None:
        """Run the `fusee` command on the servers, and print its output. Raises `DemoBroken`."""
        places = [server.place for server in self.servers.replicas.values()]
        seeds = ",".join(join_address(*place.listens) for place in places)
        log = self.servers.payments.with_name("command.log")
        log.write_bytes(b"")
        module = "cluster.local.fusee_command"
        async with Child(
            module, *arguments, "--seed", seeds, log=log, FUSEE_CONFIG=os.devnull
        ) as it:
            await it.start()
            if await it.ended():
                raise DemoBroken(f"fusee {' '.join(arguments)} has failed:\n{it.last_words()}")
        for line in it.last_words().splitlines():
            say(f"{'':12}{line}")

    @property
    def _in_flight(self) -> str:
        return f"{self.ledger.waiting} orders in flight"


def prove_placement(notes: Sequence[StepNote], move: slice) -> list[Proof]:
    """Check where each step ran. `move` selects the notes from before the move until after it."""
    misplaced: list[str] = []
    for index, note in enumerate(notes):
        homes = {SHOP} if index < move.stop else set[str]()
        if index >= move.start:
            homes.add(BILLING)
        if part_of(note) not in {"charge": {POOL}, "ship": {WAREHOUSE}}.get(note.step, homes):
            misplaced.append(f"{note.step} {note.key} ran on {note.process}")
    old, new = ({one.run for one in notes if part_of(one) == part} for part in (SHOP, BILLING))
    moved = old & new
    # A price is read-only, so it may begin before its run's start is durable, and then run again.
    calls = Counter((one.key, one.attempt) for one in notes[move] if one.step != "price")
    repeated = [f"{key} began {count} times" for (key, _), count in calls.items() if count > 1]
    return [
        Proof("each step ran in its fleet or pool", f"{len(notes):,} steps", misplaced),
        Proof("open runs moved", f"{len(moved):,} runs", [] if moved else ["none ran in both"]),
        Proof("the move repeated no step", f"{len(calls):,} steps", repeated),
    ]


async def run(directory: Path, given: argparse.Namespace) -> int:
    """Run the demo in an empty directory; return the exit code."""
    task = asyncio.current_task()
    assert task is not None
    # `make` and service managers stop a process with SIGTERM.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    say(f"checkout: 3 servers, fleets in Python and TypeScript, and a pool, in {shown(directory)}")
    story, steps, log = Timeline(), StepLog(directory), directory / "payments.jsonl"
    places, ports = plain_places("abc", has_links=False), free_ports(4)
    found(places, directory)
    async with asyncio.timeout(DEADLINE_S), AsyncExitStack() as held:
        common = steps.variables | {
            URL_VARIABLE: await held.enter_async_context(payment_service(log, "127.0.0.1")),
            "FUSEE_COMMAND": str(Path(sys.executable).with_name("fusee")),
            "FUSEE_CONFIG": os.devnull,
            "FUSEE_DIR": "fusee://" + ",".join(join_address(*place.web) for place in places),
        }
        servers = Group([create_server(one, places, directory) for one in places], Links({}), log)
        processes = create_processes(given, directory, ports, common)
        for process in (*(one.process for one in servers.replicas.values()), *processes.values()):
            await held.enter_async_context(process)
        for server in servers.replicas.values():
            await server.process.start()
        story.tell(f"3 servers are up; {await servers.complete()} is the primary")
        customers = BoundedCustomers([("127.0.0.1", port) for port in ports[:2]], given.rate)
        deployment = Deployment(servers, processes, steps, customers.ledger, story)
        for name in names_of(POOL):
            await processes[name].start()
        await deployment.start_fleets(SHOP, WAREHOUSE)
        story.tell(f"the fleet {SHOP} (Python) takes orders, and the pool {POOL} charges them")
        story.tell(f"the fleet {WAREHOUSE} (TypeScript) ships them")
        async with customers.ordering(given.rate):
            await deployment.next_step_on(*names_of(WAREHOUSE))
            for _ in range(given.rounds):
                await deployment.kill_primary()
                for part in (POOL, WAREHOUSE, SHOP):
                    await deployment.kill_member(part)
            move = await deployment.move_checkouts()
            await deployment.kill_primary()  # The next primary must know of the move.
            await deployment.kill_member(BILLING)
        story.tell(f"{len(customers.ledger.receipts):,} orders have finished")
    holds, notes = judge(customers.ledger, log), steps.read()
    say("\nchecking where steps ran")
    for step in ("price", "charge", "ship", "refund"):
        say(f"  {step:8}{shares(note for note in notes if note.step == step)}")
    return 0 if show_proofs(prove_placement(notes, move)) and holds else 1


def main() -> int:
    """Run the demo; return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--dir", type=Path, help="an empty directory to work in")
    parser.add_argument("--rounds", type=int, default=1, help="how often to kill before the move")
    parser.add_argument("--rate", type=float, default=10, help="orders per second")
    parser.add_argument("--shop", default="cluster.local.fleet_shop", help="another Python module")
    parser.add_argument("--warehouse", type=Path, default=WAREHOUSE_PROGRAM, help="another build")
    given = parser.parse_args()
    if not given.rate > 0 or given.rounds < 0:
        parser.error("--rate must be positive, and --rounds must not be negative")
    given.warehouse = given.warehouse.absolute()
    if not given.warehouse.exists():
        print(f"\n{given.warehouse} is missing; `make demo-fleets` builds it", file=sys.stderr)
        return 1
    return run_demo(given.dir, lambda place: run(place.absolute(), given))


if __name__ == "__main__":
    sys.exit(main())
