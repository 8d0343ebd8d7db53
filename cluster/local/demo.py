"""The group demo: kill the primary five times while orders flow, then check the result.

    python -m cluster.local.demo [--dir DIR] [--size 5] [--kills 5] [--rate 30] [--plain]

Exit code 0 when every proof holds, 1 when one does not or the demo broke, 130 on Ctrl-C.
"""

from __future__ import annotations

import argparse
import asyncio
import signal
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.local.failover import NoSuccessor, fail_over, kill, summary
from cluster.local.group import Group, NotReady, local_group
from cluster.local.judge import prove
from cluster.local.load import Customers
from examples.checkout.__main__ import DemoBroken, fresh_directory, shown
from examples.checkout.proofs import calls_in

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cluster.local.load import Ledger
    from examples.checkout.proofs import Proof

DEADLINE_S = 600.0
OWN_PLACE = Path(__file__).with_name("run")
VIOLATIONS_SHOWN = 5
ORDERS_BETWEEN_KILLS_S = 0.5


def say(text: str = "") -> None:
    """Print a line at once, also into a pipe."""
    print(text, flush=True)


class Story:
    """Prints lines with the time since the start."""

    def __init__(self) -> None:
        self._begun = time.monotonic()

    def tell(self, text: str) -> None:
        """Say what happens now."""
        say(f"{time.monotonic() - self._begun:6.1f} s  {text}")


async def live(group: Group, customers: Customers, kills: int, rate: float, story: Story) -> None:
    """Let orders flow, and kill one primary after the other."""
    took_ms: list[float] = []
    primary = await group.complete()
    where = "in network namespaces" if group[primary].place.enter else "on loopback ports"
    story.tell(f"{len(group.replicas)} replicas {where}; {primary} leads, the others follow")
    async with customers.ordering(rate):
        for _ in range(kills):
            await asyncio.sleep(ORDERS_BETWEEN_KILLS_S)
            failover = await fail_over(group, kill)
            took_ms.append(failover.took_ms)
            story.tell(
                f"{failover.old} killed with {customers.ledger.waiting} orders on their way; "
                f"{failover.new} leads, its first commit came after {failover.took_ms:.0f} ms"
            )
            await group[failover.old].process.ended()
            await group[failover.old].process.start()
        primary = await group.complete()
        story.tell(f"{primary} leads, all others are back and follow")
    story.tell(f"{len(customers.ledger.receipts):,} orders have ended")
    story.tell(f"from SIGKILL to the successor's first commit: {summary(took_ms)}")


def judge(ledger: Ledger, log: Path) -> bool:
    """Print every proof; return whether all hold."""
    calls = calls_in(log.read_text())
    failed = sum(call.status != 200 for call in calls)
    repeated = sum(call.repeat for call in calls)
    say(
        f"\nfrom the payment service's own log: {len(calls):,} calls, {failed} that it failed, "
        f"{repeated} repeated with a key it knew"
    )
    return show_proofs(prove(ledger, calls))


def show_proofs(proofs: Sequence[Proof]) -> bool:
    """Print proofs; return whether all hold."""
    for proof in proofs:
        verdict = f"{len(proof.violations)} VIOLATIONS" if proof.violations else "ok"
        say(f"  {proof.claim:36}{proof.checked:>16}   {verdict}")
        for text in proof.violations[:VIOLATIONS_SHOWN]:
            say(f"    {text}")
    return not any(proof.violations for proof in proofs)


async def run(directory: Path, given: argparse.Namespace) -> int:
    """Run the demo in an empty directory; return the exit code."""
    task = asyncio.current_task()
    assert task is not None
    # Under `make` or a service manager it is SIGTERM that says stop.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    story = Story()
    say(f"the shop of {given.size} replicas, in {shown(directory)}; {given.kills} primaries die")
    async with asyncio.timeout(DEADLINE_S):
        async with local_group(directory, size=given.size, isolated=not given.plain) as group:
            webs = [replica.place.web for replica in group.replicas.values()]
            customers = Customers(webs)
            await live(group, customers, given.kills, given.rate, story)
            holds = judge(customers.ledger, group.payments)
    return 0 if holds else 1


def main() -> int:
    """Run the demo; return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--dir", type=Path, help="an empty directory to work in")
    parser.add_argument("--size", type=int, choices=(3, 5), default=3)
    parser.add_argument("--kills", type=int, default=5)
    parser.add_argument("--rate", type=float, default=30, help="orders a second")
    parser.add_argument("--plain", action="store_true", help="ports instead of namespaces")
    given = parser.parse_args()
    try:
        directory = fresh_directory(given.dir or OWN_PLACE, ours=given.dir is None)
        return asyncio.run(run(directory, given))
    except (KeyboardInterrupt, asyncio.CancelledError):
        print("\nstopped; nothing of the demo is left running", file=sys.stderr)
        return 130
    except TimeoutError:
        print(f"\nthe demo did not finish within {DEADLINE_S:g} s", file=sys.stderr)
    except (DemoBroken, NotReady, NoSuccessor) as error:
        print(f"\n{error}", file=sys.stderr)
    return 1


if __name__ == "__main__":
    sys.exit(main())
