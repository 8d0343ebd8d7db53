"""The demo of an SDK: kill a shop and its host while orders flow, then check the result.

    python -m cluster.local.shop_demo LANGUAGE [--dir DIR] [--only alone] [--rounds 1] [--rate 20]

It runs the shop of examples/LANGUAGE_shop alone, and then as a group of three. The demo takes the
part of a service manager, and starts a shop again when it has ended.

The exit code is 0 if every check passes, 1 if a check or the demo fails, and 130 on Ctrl-C.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import signal
import sys
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from cluster.local.bootstrap import found
from cluster.local.children import ROOT, Child
from cluster.local.demo import (
    DEADLINE_S,
    ORDERS_BETWEEN_KILLS_S,
    Timeline,
    judge,
    run_demo,
    say,
)
from cluster.local.group import LOOK_S, Group, Replica, leaders, payment_service
from cluster.local.layout import plain_places
from cluster.local.links import Links
from cluster.local.load import Customers, endless_orders
from cluster.local.web import Unreachable, ask
from examples.checkout.__main__ import DemoBroken, fresh_directory, shown
from examples.checkout.payment_client import URL_VARIABLE
from fusee.base.addresses import join_address

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cluster.local.layout import Place
    from cluster.local.links import Address
    from examples.checkout.orders import Order


class Shop(NamedTuple):
    """The shop of one language. README.md in this folder says what it must do."""

    title: str
    program: Path
    """What `make demo-LANGUAGE` builds."""
    runtime: tuple[str, ...] = ()
    """The command that runs the program, unless that is an executable."""
    stop_code: int = 0
    """Its exit code after SIGTERM."""


SHOPS = {
    "typescript": Shop(
        "TypeScript: a Fastify shop", ROOT / "examples/typescript_shop/dist/main.js", ("node",)
    ),
    "go": Shop("Go: a net/http shop", ROOT / "build/go_shop"),
    "java": Shop(
        "Java: a Spring Boot shop",
        ROOT / "examples/java_shop/target/shop.jar",
        ("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-jar"),  # For quick restarts.
        stop_code=128 + signal.SIGTERM,  # A JVM exits with this after its shutdown hooks.
    ),
    "rust": Shop("Rust: an axum shop", ROOT / "rust/target/debug/shop"),
}
TARGETS = ("the program", "the host", "the program and the host")
ORDERS_BETWEEN_KILLS = 10
BACKLOG_S = 5


class BoundedCustomers(Customers):
    """Customers who skip an order while `BACKLOG_S` seconds' worth of orders are unfinished.

    On a busy machine, the retries of a longer backlog would leave no time for a shop to restart.
    """

    def __init__(self, webs: Sequence[Address], rate: float) -> None:
        super().__init__(webs)
        self._waiting_max = BACKLOG_S * rate

    async def _customer(self, order: Order) -> None:
        if self.ledger.waiting < self._waiting_max:
            await super()._customer(order)


def create_shop(
    shop: Shop, place: Place, places: Sequence[Place], directory: Path, payments: str
) -> Replica:
    """Return one shop. Only its environment says whether it is a replica of a group."""
    variables = {
        "PORT": str(place.web[1]),
        URL_VARIABLE: payments,
        "FUSEE_COMMAND": str(Path(sys.executable).with_name("fusee")),
        "FUSEE_CONFIG": os.devnull,
        "FUSEE_DIR": str(place.directory(directory)),
    }
    if len(places) > 1:
        members = ",".join(f"{one.name}={join_address(*one.group)}" for one in places)
        variables |= {"FUSEE_CLUSTER_ME": place.name, "FUSEE_CLUSTER_REPLICAS": members}
    command, log = (*shop.runtime, str(shop.program)), directory / f"{place.name}.log"
    process = Child("cluster.local.program", *command, log=log, enter=(), **variables)
    return Replica(place, process, place.directory(directory))


async def host_of(shop: Replica) -> int:
    """Wait until a shop answers, and return the process ID of its host."""
    while shop.process.is_alive:
        with suppress(Unreachable):
            return int((await ask(shop.place.web, "GET", "/status"))[1]["hostPid"])
        await asyncio.sleep(LOOK_S)
    raise DemoBroken(f"the shop has ended by itself:\n{shop.process.last_words()}")


async def kill(shop: Replica, target: str) -> None:
    """Send SIGKILL to the target, and wait until the shop has ended."""
    host = await host_of(shop)
    if "host" in target:
        os.kill(host, signal.SIGKILL)
    if "program" in target:
        shop.process.send(signal.SIGKILL)
    await shop.process.ended()


async def await_orders(customers: Customers) -> None:
    """Wait until the shop has acknowledged further orders, so that a kill could lose some."""
    enough = len(customers.ledger.acknowledged) + ORDERS_BETWEEN_KILLS
    await asyncio.sleep(ORDERS_BETWEEN_KILLS_S)
    while len(customers.ledger.acknowledged) < enough:  # noqa: ASYNC110
        await asyncio.sleep(LOOK_S)


async def check_changed_order(shop: Replica) -> None:
    """Send the first order again with another quantity, which the shop must refuse."""
    order = next(endless_orders())
    for qty, expected in ((order.qty, 202), (order.qty + 1, 409)):
        status, answer = await ask(shop.place.web, "POST", "/orders", vars(order) | {"qty": qty})
        if status != expected:
            raise DemoBroken(f"{order.id} with qty {qty} got {status}, not {expected}: {answer}")


async def kill_alone(shop: Replica, customers: Customers, target: str) -> str:
    """Kill a standalone shop and start it again. Return what happened."""
    waiting = customers.ledger.waiting
    await kill(shop, target)
    await shop.process.start()
    await host_of(shop)
    return f"killed {target} with {waiting} orders in flight; the shop is back"


async def kill_primary(group: Group, customers: Customers, target: str) -> str:
    """Kill the primary's shop and start it again. Return what happened."""
    old, waiting = await group.complete(), customers.ledger.waiting
    await kill(group[old], target)
    new = await group.until(lambda said: bool(leaders(said)), f"no primary has replaced {old}")
    await group[old].process.start()
    await host_of(group[old])
    return f"killed {target} of {old} with {waiting} orders in flight; {new[0]} took over"


async def stop_primary(group: Group, stop_code: int) -> str:
    """Stop the primary's shop as a deploy would. Return what happened."""
    old = await group.complete()
    await group[old].process.close()
    if (code := await group[old].process.ended()) != stop_code:
        raise DemoBroken(f"{old} ended with {code} at SIGTERM:\n{group[old].process.last_words()}")
    return f"SIGTERM for {old}, which drained and handed over to {await group.primary()}"


async def run_shops(directory: Path, names: Sequence[str], given: argparse.Namespace) -> bool:
    """Run one shop or a group under load and faults. Return whether all checks pass."""
    fresh_directory(directory, ours=False)
    story, log = Timeline(), directory / "payments.jsonl"
    places = plain_places(names, has_links=False)
    is_group = len(places) > 1
    if is_group:
        found(places, directory)
    async with AsyncExitStack() as held:
        payments = await held.enter_async_context(payment_service(log, places[0].outside))
        shops = [create_shop(given.shop, one, places, directory, payments) for one in places]
        for shop in shops:
            await held.enter_async_context(shop.process)
            await shop.process.start()
        for shop in shops:
            host = await host_of(shop)
            story.tell(f"{shop.place.name} has pid {shop.process.pid}, and its host {host}")
        if not is_group:
            await check_changed_order(shops[0])
        group = Group(shops, Links({}), log)
        customers = BoundedCustomers([one.web for one in places], given.rate)
        async with customers.ordering(given.rate):
            for target in TARGETS * given.rounds:
                await await_orders(customers)
                if is_group:
                    story.tell(await kill_primary(group, customers, target))
                else:
                    story.tell(await kill_alone(shops[0], customers, target))
            if is_group:
                story.tell(await stop_primary(group, given.shop.stop_code))
        story.tell(f"{len(customers.ledger.receipts):,} orders have finished")
    return judge(customers.ledger, log)


async def run(directory: Path, given: argparse.Namespace) -> int:
    """Run the demo in an empty directory; return the exit code."""
    task = asyncio.current_task()
    assert task is not None
    # `make` and service managers stop a process with SIGTERM.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    say(f"checkout in {given.shop.title} and its host, in {shown(directory)}")
    holds = True
    async with asyncio.timeout(DEADLINE_S):
        if given.only != "group":
            say("\nthe shop alone")
            holds &= await run_shops(directory / "alone", ["shop"], given)
        if given.only != "alone":
            say("\na group of three shops")
            holds &= await run_shops(directory / "group", ["a", "b", "c"], given)
    return 0 if holds else 1


def main() -> int:
    """Run the demo; return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language", choices=SHOPS)
    parser.add_argument("--dir", type=Path, help="an empty directory to work in")
    parser.add_argument("--only", choices=("alone", "group"), help="run one of the two parts")
    parser.add_argument("--rounds", type=int, default=1, help="how often to repeat the kills")
    parser.add_argument("--rate", type=float, default=20, help="orders per second")
    parser.add_argument("--shop", dest="program", type=Path, help="another build of the shop")
    given = parser.parse_args()
    if not given.rate > 0 or given.rounds < 1:
        parser.error("--rate and --rounds must be positive")
    shop = SHOPS[given.language]
    program = Path(given.program or shop.program).absolute()
    if not program.exists():
        print(f"\n{program} is missing; `make demo-{given.language}` builds it", file=sys.stderr)
        return 1
    given.shop = shop._replace(program=program)
    return run_demo(given.dir, lambda directory: run(directory, given))


if __name__ == "__main__":
    sys.exit(main())
