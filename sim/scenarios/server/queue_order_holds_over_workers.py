"""The order and the rate of a queue hold although workers record its admissions (QU-5, QU-6)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from sim.checkers.queues import broken_rules
from sim.harness.server import ServerHarness
from sim.scenarios import ScenarioFailed
from sim.workloads.interpreter import workflows
from sim.workloads.queues import JOB, NARROW, PACED, WORKFLOWS

if TYPE_CHECKING:
    from fusee.embed.engine import Engine
    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service


class QueuedHarness(ServerHarness):
    """The workers have the workload of queues."""

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        return [*WORKFLOWS, *workflows(service)]


async def drain_backlogs(engine: Engine) -> None:
    """A higher priority comes first, and another key comes behind the backlog of one."""
    starts = [(NARROW.key("c"), 1)] * 3 + [(NARROW.key("a"), 0)] * 8 + [(NARROW.key("b"), 0)]
    for queue in (NARROW, PACED):
        await engine.queues.pause(queue)
    runs = [
        await engine.options(queue=queue, priority=priority).start(JOB, f"q{number}", 0.01, [])
        for number, (queue, priority) in enumerate(starts + [(PACED, 0)] * 6)
    ]
    for queue in (NARROW, PACED):
        await engine.queues.resume(queue)
    await asyncio.gather(*(run.result() for run in runs))


def play(play: QueuedHarness) -> None:
    async def story() -> None:
        await play.settle()
        await play.group.client.call(drain_backlogs)
        for text in broken_rules(play.group.ledger.facts, {}, has_workers=True):
            raise ScenarioFailed(text)

    play.run(story())
