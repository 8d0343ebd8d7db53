"""Process 1 of one scenario's namespaces: inject the faults, and judge what the clients saw."""

from __future__ import annotations

import asyncio
import signal
import sys
import time
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING

from cluster.lab.shell import DemoFailed, require
from cluster.linearizable.clients import Clients
from cluster.linearizable.deployment import PAYMENTS_FILE, deployed
from cluster.linearizable.faults import OUTAGES, Scene, fill_disk
from cluster.linearizable.forgeries import forge
from cluster.linearizable.history import rejected_keys
from cluster.linearizable.scenarios import SCENARIOS
from cluster.local.demo import Timeline, say, show_proofs
from cluster.local.judge import prove
from cluster.local.layout import NoNamespaces
from examples.checkout.proofs import Proof, calls_in
from fusee.admin.status.group_view import State

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cluster.linearizable.deployment import Deployment
    from cluster.linearizable.faults import Fault
    from cluster.linearizable.scenarios import Scenario

PROGRESS_S = 20.0
"""While a majority works, calls must succeed again within this time."""
HOLD_S = 2.5
"""How long a fault lasts after that, so that the losing side has stale data to serve."""
FAULT_S_MAX = 600.0
"""Only ends a scenario that hangs."""


async def go_through(fault: Fault, scene: Scene) -> str:
    """Inject a fault, and describe its effect. Raises `DemoFailed` if that is the wrong one."""
    await fault(scene)
    began, changes = time.monotonic(), scene.clients.change_every_cell()
    if fault in OUTAGES:
        await asyncio.sleep(HOLD_S)
        await scene.site.until(
            lambda view: view is None or view.state is State.UNAVAILABLE, "it is unavailable"
        )
        require(not any(one.done() for one in changes), "a change was answered without a quorum")
        return "unavailable, and no change was answered"
    _, late = await asyncio.wait(changes, timeout=PROGRESS_S)
    require(not late, f"{len(late)} of {len(changes)} cells took no change for {PROGRESS_S:g} s")
    took_s = time.monotonic() - began
    await asyncio.sleep(HOLD_S)
    for host in scene.site.hosts:
        # A replica whose disk is full stops when it needs its next segment.
        if not host.process.is_alive and fault is not fill_disk:
            code = await host.process.ended()
            require(code == -signal.SIGKILL, f"{host.place.name} has exited with {code}")
    return f"every cell took a change within {took_s:.1f} s"


async def inject(
    plan: Sequence[Fault], site: Deployment, clients: Clients, random: Random
) -> list[str]:
    """Inject the faults under load. Return what went wrong, and stop if the group stays broken."""
    story, failures = Timeline(), list[str]()
    try:
        async with asyncio.timeout(FAULT_S_MAX) as limit, clients.calling():
            for fault in plan:
                primary, *backups = await site.primary_first()
                random.shuffle(backups)
                split = len(backups) // 2 - 1
                scene = Scene(site, clients, random, [primary, *backups[:split]], backups[split:])
                try:
                    effect = await go_through(fault, scene)
                except DemoFailed as error:
                    failures.append(f"{fault.__name__}: {error}")
                    effect = f"FAILED: {error}"
                story.tell(
                    f"{fault.__name__:17}{primary.place.name} of {len(backups) + 1}  {effect}"
                )
                await site.heal()
                limit.reschedule(asyncio.get_running_loop().time() + FAULT_S_MAX)
    except* (DemoFailed, TimeoutError) as errors:
        failures += [str(one) or "the scenario hangs" for one in errors.exceptions]
    return failures


def judge(scenario: Scenario, clients: Clients, directory: Path) -> list[Proof]:
    """Check the history and the payments. Raises `DemoFailed` if there is too little to check."""
    history, path = clients.history, directory / "history.jsonl"
    rejected = rejected_keys(history, path)
    if scenario.loses_data:
        illegal = list(rejected.values()).count("Illegal")
        missed = [] if illegal else ["Porcupine has found no violation"]
        return [Proof("the checker finds the loss", f"{illegal} illegal keys", missed)]
    violations = [f"{key}: {verdict}" for key, verdict in rejected.items()]
    forged = forge(history)
    caught, names = rejected_keys(forged, directory / "forged.jsonl"), {one.key for one in forged}
    missed = sorted(name for name in names if caught.get(name) != "Illegal")
    return [
        Proof("the history is linearizable", f"{len(history):,} calls", violations),
        Proof("the checker rejects forgeries", f"{len(names)} histories", missed),
        *prove(clients.ledger, calls_in((directory / PAYMENTS_FILE).read_text())),
    ]


async def run(scenario: Scenario, directory: Path, random: Random, rounds: int) -> bool:
    """Return whether a scenario passes. Rounds after the first take its faults in random order."""
    plan = list(scenario.plan)
    for _ in range(rounds - 1):
        plan += random.sample(scenario.plan, len(scenario.plan))
    async with deployed(directory, scenario.workers) as site:
        clients = Clients(site.apis, site.token, Random(random.random()))
        failures = await inject(plan, site, clients, random)
    has_served = show_proofs([Proof("a majority keeps serving", f"{len(plan)} faults", failures)])
    return show_proofs(judge(scenario, clients, directory)) and has_served


def main(name: str, directory: str, seed: str, rounds: str) -> int:
    """Return the exit code. Nothing needs cleaning up, because the namespaces end with us."""
    try:
        return int(
            not asyncio.run(run(SCENARIOS[name], Path(directory), Random(seed), int(rounds)))
        )
    except (DemoFailed, NoNamespaces) as error:
        say(f"FAILED: {error}")
        return 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
