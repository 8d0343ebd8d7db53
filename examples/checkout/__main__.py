"""Run the demo: process the orders, kill the engine several times, and check the result.

    payments  <--- HTTP ---  worker 1, killed
       |                     worker 2, killed ...      one data directory
       v                     worker n, finishes
    its log  --->  proofs

The exit code is 0 if every check passes, 1 if a check or the demo fails, and 130 on Ctrl-C.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import shutil
import signal
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

from examples.checkout import cost, orders, proofs
from examples.checkout.children import child, kill
from examples.checkout.screen import Screen

KILL_AT = (0.12, 0.3, 0.5, 0.7, 0.7)
"""The fraction of orders done at each kill. The last kill hits while runs are still resuming."""
DEADLINE_S = 300.0
VIOLATIONS_SHOWN = 5


class DemoBroken(Exception):
    """Something other than a check failed. The message says what."""


@dataclass
class Progress:
    """The events that the workers have reported so far."""

    shipped: dict[str, bool] = field(default_factory=dict[str, bool])
    failed: set[str] = field(default_factory=set[str])
    begun: set[str] = field(default_factory=set[str])

    @property
    def in_flight(self) -> int:
        return len(self.begun) - self.ended

    @property
    def ended(self) -> int:
        return len(self.shipped) + len(self.failed)


@dataclass
class Demo:
    """One run of the demo in one directory."""

    directory: Path
    orders: list[str]
    screen: Screen
    progress: Progress = field(default_factory=Progress)

    @property
    def log(self) -> Path:
        return self.directory / "payments.jsonl"

    async def work(self) -> None:
        """Run one worker after the other, and kill all but the last."""
        begun = time.monotonic()
        async with child("payments", str(self.log)) as payments:
            assert payments.stdout is not None
            url = (await payments.stdout.readline()).decode().strip()
            self.screen.say(f"payment service  pid {payments.pid}, {url}")
            for life, part in enumerate((*KILL_AT, None), start=1):
                await self.run_worker(life, url, part)
        shipped = sum(self.progress.shipped.values())
        self.screen.close()
        self.screen.say(
            f"worker {len(KILL_AT) + 1}         finished: {shipped} orders shipped, "
            f"{len(self.progress.shipped) - shipped} refunded, {len(self.progress.failed)} failed; "
            f"{time.monotonic() - begun:.1f} s with {len(KILL_AT)} workers killed"
        )

    async def run_worker(self, life: int, url: str, kill_at: float | None) -> None:
        """Run one worker, and kill it when the fraction `kill_at` of the orders is done."""
        limit = len(self.orders) * kill_at if kill_at is not None else float("inf")
        joined = 0
        async with child("worker", str(self.directory / "data"), payments=url) as worker:
            assert worker.stdout is not None
            async for line in worker.stdout:
                event = json.loads(line)
                joined += event["event"] == "joined"
                self.on_event(life, worker.pid, event)
                if self.progress.ended >= limit:
                    kill(worker)
                    resumed = f"; it had resumed {joined}" if life > 1 else ""
                    in_flight = f"{self.progress.in_flight} orders in flight"
                    self.screen.say(f"worker {life}         SIGKILL with {in_flight}{resumed}")
                    return
            if await worker.wait() != 0:
                raise DemoBroken(f"worker {life} exited unexpectedly with code {worker.returncode}")

    def on_event(self, life: int, pid: int, event: dict[str, object]) -> None:
        """Update the progress with an event that a worker reported."""
        order = str(event.get("order", ""))
        match event["event"]:
            case "open":
                after = f"{self.progress.ended} orders done, {self.progress.in_flight} to resume"
                self.screen.say(
                    f"worker {life}         pid {pid}, engine open after {event['ms']} ms"
                    + (f"; {after}" if life > 1 else "")
                )
            case "done":
                self.progress.begun.add(order)
                self.progress.shipped[order] = bool(event["shipped"])
            case "failed":
                self.progress.begun.add(order)
                if order not in self.progress.failed:
                    self.screen.say(f"{order} failed: {event['text']}")
                self.progress.failed.add(order)
            case _:
                self.progress.begun.add(order)
        note = f"{self.progress.in_flight} in flight, worker {life}"
        self.screen.progress(self.progress.ended, note)

    def prove(self) -> bool:
        """Check the payment service's log and print the results. Return whether all checks pass."""
        calls = proofs.calls_in(self.log.read_text())
        failed = sum(call.status != 200 for call in calls)
        repeated = sum(call.repeat for call in calls)
        self.screen.say(
            f"\nchecking the payment service's log: {len(calls):,} calls, {failed} rejected, "
            f"{repeated} repeated with a known idempotency key"
        )
        results = proofs.prove(self.orders, calls)
        for proof in results:
            verdict = f"{len(proof.violations)} VIOLATIONS" if proof.violations else "ok"
            self.screen.say(f"  {proof.claim:26}{proof.checked:>14}   {verdict}")
            for text in proof.violations[:VIOLATIONS_SHOWN]:
                self.screen.say(f"    {text}")
        return not any(proof.violations for proof in results)


def fresh_directory(path: Path, *, ours: bool) -> Path:
    """Return an empty directory. Its contents are deleted only if it is the demo's own (`ours`)."""
    if ours and path.exists():
        shutil.rmtree(path)
    path.mkdir(parents=True, exist_ok=True)
    if any(path.iterdir()):
        raise DemoBroken(f"{path} is not empty; pass an empty or new directory to --dir")
    return path


async def run(directory: Path) -> int:
    # `make` and service managers stop a process with SIGTERM.
    task = asyncio.current_task()
    assert task is not None
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    wanted = [order.id for order in orders.load()]
    demo = Demo(directory, wanted, Screen(len(wanted)))
    demo.screen.say(
        f"checkout: {len(wanted)} orders from {orders.ORDERS_FILE.name}, in {shown(directory)}; "
        f"the engine will be killed {len(KILL_AT)} times"
    )
    try:
        async with asyncio.timeout(DEADLINE_S):
            await demo.work()
    finally:
        demo.screen.close()
    holds = demo.prove()
    demo.screen.say(f"\n{await cost.measure(directory / 'cost')}")
    demo.screen.say(f"\nlist the runs: .venv/bin/fusee runs list --dir {shown(directory / 'data')}")
    return 0 if holds else 1


def shown(path: Path) -> str:
    """Return a path relative to the working directory, for display."""
    return os.path.relpath(path)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m examples.checkout", description=__doc__)
    parser.add_argument("--dir", type=Path, help="an empty directory to work in")
    given: Path | None = parser.parse_args().dir
    try:
        directory = given or Path(__file__).with_name("run")
        return asyncio.run(run(fresh_directory(directory, ours=given is None)))
    except KeyboardInterrupt, asyncio.CancelledError:
        print("\nstopped; all of the demo's processes have ended", file=sys.stderr)
        return 130
    except TimeoutError:
        print(f"\nthe orders did not finish within {DEADLINE_S:g} s", file=sys.stderr)
    except (DemoBroken, orders.BadOrders) as error:
        print(f"\n{error}", file=sys.stderr)
    return 1


if __name__ == "__main__":
    sys.exit(main())
