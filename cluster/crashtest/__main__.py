"""Inject faults into a local group, and check that it kept its guarantees.

    python -m cluster.crashtest --minutes 20 [--seed N] [--size 5] [--rate 15] [--only kill,pause]
    python -m cluster.crashtest --kills 1000 --rate 3

Faults come one at a time, and the group must be healthy again within a minute of each. At the end
every order must have finished, and the ledger, the payment log and all replicas' disks must agree.
A seed draws the same faults again, but real processes never behave the same way twice.

With --kills the only fault is a SIGKILL of the primary, and the test reports the times to the next
commit.
"""

from __future__ import annotations

import argparse
import asyncio
import secrets
import sys
import time
from collections import Counter
from pathlib import Path
from random import Random

from cluster.crashtest.faults import FAULTS, FaultInjector
from cluster.crashtest.logs import prove_logs, read_log
from cluster.local.demo import Timeline, say, show_proofs
from cluster.local.disks import NoFault
from cluster.local.failover import NoSuccessor, fail_over, kill, summary
from cluster.local.group import Group, NotReady, local_group
from cluster.local.judge import prove
from cluster.local.layout import NoNamespaces
from cluster.local.load import Customers
from examples.checkout.__main__ import DemoBroken, fresh_directory
from examples.checkout.proofs import calls_in

TOLD_EVERY = 50
OWN_PLACE = Path(__file__).with_name("run")


async def inject_faults(
    trouble: FaultInjector, names: list[str], until_s: float, story: Timeline, ack_ms: list[float]
) -> Counter[str]:
    """Inject one fault after another, and return how often each was injected.

    The customers append each order's acknowledgement latency to `ack_ms`. The slowest order during
    a fault shows its impact.
    """
    done: Counter[str] = Counter()
    while time.monotonic() < until_s:
        name, before = trouble.random.choice(names), len(ack_ms)
        try:
            text = await FAULTS[name](trouble)
        except NoFault as error:
            story.tell(f"{name.replace('_', ' ')}: skipped: {error}")
            names.remove(name)
            continue
        begun = time.monotonic()
        await trouble.peace()
        text += f"; healthy again after {time.monotonic() - begun:.1f} s"
        if waits_ms := ack_ms[before:]:
            text += f"; the slowest of {len(waits_ms)} orders took {max(waits_ms):.0f} ms"
        story.tell(f"{name.replace('_', ' ')}: {text}")
        done[name] += 1
    return done


async def kill_primaries(group: Group, kills: int) -> list[float]:
    """Kill each new primary in turn. Return the milliseconds from each kill to the next commit."""
    took_ms: list[float] = []
    while len(took_ms) < kills:
        failover = await fail_over(group, kill)
        took_ms.append(failover.took_ms)
        await group[failover.old].process.ended()
        await group[failover.old].process.start()
        if len(took_ms) % TOLD_EVERY == 0:
            say(f"{len(took_ms):,} kills: {summary(took_ms)}")
    await group.complete()
    return took_ms


async def run(directory: Path, given: argparse.Namespace) -> int:
    """Run the crash test and return the exit code."""
    story = Timeline()
    names = [name for name in FAULTS if any(word in name for word in given.only.split(","))]
    until = f"{given.kills} kills" if given.kills else f"{given.minutes:g} minutes"
    say(f"seed {given.seed}: {given.size} replicas, {until}")
    program, took_ms, done = "cluster.crashtest.replica", list[float](), Counter[str]()
    async with local_group(
        directory, size=given.size, own_disks=given.disks, program=program
    ) as group:
        await group.complete()
        customers = Customers([replica.place.web for replica in group.replicas.values()])
        until_s = time.monotonic() + 60 * given.minutes
        async with customers.ordering(given.rate):
            if given.kills:
                took_ms = await kill_primaries(group, given.kills)
            else:
                trouble = FaultInjector(group, Random(given.seed))
                done = await inject_faults(trouble, names, until_s, story, customers.ledger.ack_ms)
        await group.level()
        await asyncio.gather(*(one.process.kill() for one in group.replicas.values()))
        logs = {name: read_log(replica.directory) for name, replica in group.replicas.items()}
        calls = calls_in(group.payments.read_text())
        proofs = [*prove(customers.ledger, calls), *prove_logs(logs, customers.ledger, calls)]
    told = [f"{name.replace('_', ' ')} {count}" for name, count in done.most_common()]
    say(f"from kill to commit: {summary(took_ms)}" if took_ms else ", ".join(told))
    return 0 if show_proofs(proofs) else 1


def main() -> int:
    """Parse the command line, run the crash test, and return the exit code."""
    parser = argparse.ArgumentParser(
        prog="python -m cluster.crashtest",
        description="Inject faults into a local group, and check that it kept its guarantees.",
    )
    parser.add_argument("--dir", type=Path, help="an empty directory to work in")
    parser.add_argument("--minutes", type=float, default=5, help="how long to inject faults")
    parser.add_argument(
        "--kills", type=int, default=0, help="only kill the primary, this many times"
    )
    parser.add_argument(
        "--seed",
        type=int,
        default=secrets.randbelow(10**6),
        help="the seed that chooses the faults",
    )
    parser.add_argument("--size", type=int, choices=(3, 5), default=3, help="number of replicas")
    parser.add_argument("--rate", type=float, default=15, help="orders per second")
    parser.add_argument(
        "--only",
        default="",
        help="use only faults whose names contain one of these comma-separated words",
    )
    parser.add_argument(
        "--disks", action="store_true", help="give each replica a small disk to fill"
    )
    given = parser.parse_args()
    try:
        directory = fresh_directory(given.dir or OWN_PLACE, ours=given.dir is None)
        return asyncio.run(run(directory, given))
    except KeyboardInterrupt:
        return 130
    except (DemoBroken, NotReady, NoNamespaces, NoSuccessor) as error:
        print(f"\nseed {given.seed}: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
