"""The group demo: kill the primary five times and deploy twice while orders flow, then check them.

    python -m cluster.local.demo [--dir DIR] [--size 5] [--kills 5] [--rate 30] [--plain]
                                 [--no-deploys]

The exit code is 0 if every check passes, 1 if a check or the demo fails, and 130 on Ctrl-C.
"""

from __future__ import annotations

import argparse
import asyncio
import signal
import sys
import time
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.local.failover import NoSuccessor, fail_over, kill, summary
from cluster.local.group import LOOK_S, Group, NotReady, local_group
from cluster.local.judge import prove
from cluster.local.load import Customers
from cluster.local.rollout import roll_out
from cluster.local.step_log import StepLog, shares
from examples.checkout.__main__ import DemoBroken, fresh_directory, shown
from examples.checkout.proofs import Proof, calls_in

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from cluster.local.load import Ledger
    from cluster.local.step_log import StepNote

DEADLINE_S = 600.0
OWN_PLACE = Path(__file__).with_name("run")
VIOLATIONS_SHOWN = 5
ORDERS_BETWEEN_KILLS_S = 0.5
STEPS_BEFORE_KILLS = 100


def say(text: str = "") -> None:
    """Print a line and flush it, so that it also appears at once in a pipe."""
    print(text, flush=True)


class Timeline:
    """Prints lines with the time since the start."""

    def __init__(self) -> None:
        self._begun = time.monotonic()

    def tell(self, text: str) -> None:
        """Print an event with the elapsed time."""
        say(f"{time.monotonic() - self._begun:6.1f} s  {text}")


def prove_spread(replicas: Iterable[str], notes: Sequence[StepNote]) -> Proof:
    """Check that each replica has begun one of these steps."""
    busy = {note.process for note in notes}
    idle = [f"{name} ran no step" for name in replicas if name not in busy]
    return Proof("every replica ran steps", f"{len(notes):,} steps", idle)


def _has_spread(group: Group, notes: Sequence[StepNote]) -> bool:
    """Return whether the kills may begin. A replica serves only after its deploy check."""
    is_even = not prove_spread(group.replicas, notes).violations
    return len(notes) >= STEPS_BEFORE_KILLS * (1 if is_even else 10)


async def kill_under_load(
    group: Group, customers: Customers, steps: StepLog, given: argparse.Namespace, story: Timeline
) -> list[StepNote]:
    """Place orders, kill the current primary several times, and perhaps deploy two releases.

    Return the steps from before the first kill. Later ones would be on several replicas even
    without a pool, because the primary changes.
    """
    took_ms: list[float] = []
    primary = await group.complete()
    where = "in network namespaces" if group[primary].place.enter else "on loopback ports"
    story.tell(f"{len(group.replicas)} replicas {where}; {primary} is the primary")
    async with customers.ordering(given.rate):
        while not _has_spread(group, first_steps := list(steps.read())):  # noqa: ASYNC110
            await asyncio.sleep(LOOK_S)
        story.tell(f"all replicas serve one pool; its first steps ran on {shares(first_steps)}")
        for _ in range(given.kills):
            await asyncio.sleep(ORDERS_BETWEEN_KILLS_S)
            failover = await fail_over(group, kill)
            took_ms.append(failover.took_ms)
            story.tell(
                f"{failover.old} killed with {customers.ledger.waiting} orders in flight; "
                f"{failover.new} took over, first commit after {failover.took_ms:.0f} ms"
            )
            await group[failover.old].process.ended()
            await group[failover.old].process.start()
        primary = await group.complete()
        story.tell(f"all replicas are back; {primary} is the primary")
        if given.deploys:
            await roll_out(group, story.tell)
    story.tell(f"{len(customers.ledger.receipts):,} orders have finished")
    story.tell(f"from SIGKILL to the new primary's first commit: {summary(took_ms)}")
    return first_steps


def judge(ledger: Ledger, log: Path) -> bool:
    """Run the checks and print their results. Return whether all pass."""
    calls = calls_in(log.read_text())
    failed = sum(call.status != 200 for call in calls)
    repeated = sum(call.repeat for call in calls)
    say(
        f"\nchecking the payment service's log: {len(calls):,} calls, {failed} rejected, "
        f"{repeated} repeated with a known idempotency key"
    )
    return show_proofs(prove(ledger, calls))


def show_proofs(proofs: Sequence[Proof]) -> bool:
    """Print the results of checks. Return whether all pass."""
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
    # `make` and service managers stop a process with SIGTERM.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    story, steps = Timeline(), StepLog(directory)
    say(
        f"checkout: {given.size} replicas, in {shown(directory)}; "
        f"the primary will be killed {given.kills} times"
    )
    async with asyncio.timeout(DEADLINE_S):
        async with local_group(
            directory,
            size=given.size,
            isolated=not given.plain,
            program="cluster.local.releases",
            variables=steps.variables,
        ) as group:
            webs = [replica.place.web for replica in group.replicas.values()]
            customers = Customers(webs)
            first_steps = await kill_under_load(group, customers, steps, given, story)
            holds = judge(customers.ledger, group.payments)
    say("\nchecking where steps ran")
    say(f"  before the first kill: {shares(first_steps)}; in all: {shares(steps.read())}")
    return 0 if show_proofs([prove_spread(group.replicas, first_steps)]) and holds else 1


def run_demo(place: Path | None, demo: Callable[[Path], Coroutine[None, None, int]]) -> int:
    """Run a demo in a fresh directory, say why it has stopped early, and return the exit code."""
    try:
        return asyncio.run(demo(fresh_directory(place or OWN_PLACE, ours=place is None)))
    except KeyboardInterrupt, asyncio.CancelledError:
        print("\nstopped; all of the demo's processes have ended", file=sys.stderr)
        return 130
    except TimeoutError:
        print(f"\nthe demo did not finish within {DEADLINE_S:g} s", file=sys.stderr)
    except (DemoBroken, NotReady, NoSuccessor) as error:
        print(f"\n{error}", file=sys.stderr)
    return 1


def main() -> int:
    """Run the demo; return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--dir", type=Path, help="an empty directory to work in")
    parser.add_argument("--size", type=int, choices=(3, 5), default=3, help="number of replicas")
    parser.add_argument("--kills", type=int, default=5, help="how often to kill the primary")
    parser.add_argument("--rate", type=float, default=30, help="orders per second")
    parser.add_argument("--plain", action="store_true", help="use loopback ports, not namespaces")
    parser.add_argument("--no-deploys", dest="deploys", action="store_false", help="only kill")
    given = parser.parse_args()
    return run_demo(given.dir, lambda directory: run(directory, given))


if __name__ == "__main__":
    sys.exit(main())
