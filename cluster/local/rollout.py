"""Deploy a bad and then a good release of the shop, one replica at a time, beside open runs."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from cluster.local.releases import BAD, FIRST, GOOD, IN_STOCK
from examples.checkout.__main__ import DemoBroken
from fusee.admin.messages import CallResult, SendCall, decode_answer, encode_message
from fusee.admin.status.poll import ask
from fusee.api.requests import (
    CountRunsRequest,
    Request,
    ResultRequest,
    SignalRequest,
    StartRequest,
)
from fusee.base.addresses import join_address
from fusee.base.deploy_verdict import DeployState
from fusee.record.kinds import Status
from fusee.wire.admin_messages import RunsAnswer, RunsRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    from cluster.local.group import Group, Standings
    from fusee.base.deploy_verdict import DeployVerdict

PREORDERS = [f"preorder-{number:02}" for number in range(1, 26)]
CALL_S = 30.0


async def roll_out(group: Group, tell: Callable[[str], None]) -> None:
    """Show both deploys. Raises `DemoBroken` unless only the good one goes through."""
    for name in PREORDERS:
        start = StartRequest(name, "preorder", "1", b"{}", os.urandom(16), "fail", "reject")
        await call(group, start)
    tell(f"{len(PREORDERS)} pre-orders wait for their product")

    stopped_at, verdict = await _deploy(group, BAD)
    if stopped_at is None:
        raise DemoBroken(f"{BAD} has passed the deploy check of every replica")
    cause = verdict.faults[0].text.partition("\n")[0]
    tell(f"{BAD} stops at its first replica: {stopped_at} {verdict.outcome}")
    tell(f"  {verdict.faults[0].subject}: {cause}")
    held = (await call(group, CountRunsRequest("held IS NOT NULL"))).total
    if held:
        raise DemoBroken(f"{BAD} has held {held} runs")
    await _restart(group, stopped_at, FIRST)
    tell(f"no run is held; {stopped_at} is back on {FIRST}")

    stopped_at, verdict = await _deploy(group, GOOD)
    if stopped_at is not None:
        raise DemoBroken(f"{GOOD} has failed on {stopped_at}: {verdict.advice}")
    tell(f"{GOOD} adds that step under a patch, and all replicas run it")
    for name in PREORDERS:
        await call(group, SignalRequest(name, 1, IN_STOCK, b"null", IN_STOCK))
        if (await call(group, ResultRequest(name, 1)))[1].status != Status.COMPLETED:
            raise DemoBroken(f"{name} has not completed on {GOOD}")
    tell(f"all {len(PREORDERS)} pre-orders have completed")


async def _deploy(group: Group, build: str) -> tuple[str | None, DeployVerdict]:
    """Restart the replicas, the primary last. Return the one that fails, and the last verdict."""
    primary = await group.complete()
    first, *others = sorted(group.replicas, key=lambda name: name == primary)
    name, verdict = first, await _restart(group, first, build)
    while others and not verdict.rank:
        verdict = await _restart(group, name := others.pop(0), build)
    return name if verdict.rank else None, verdict


async def _restart(group: Group, name: str, build: str) -> DeployVerdict:
    verdicts: list[DeployVerdict] = []

    def has_verdict(said: Standings) -> bool:
        verdict = None if (status := said[name]) is None else status.deploy_check
        if verdict is not None and verdict.state is not DeployState.CHECKING:
            verdicts.append(verdict)
        return bool(verdicts)

    await group[name].process.close()
    await group[name].process.start(FUSEE_BUILD=build)
    await group.until(has_verdict, f"{name} has not finished its deploy check")
    await group.complete()
    return verdicts[0]


async def call[R](group: Group, request: Request[R]) -> R:
    """Send a request to the primary, as the `fusee` command does."""
    address = join_address(*group[await group.primary()].place.listens)
    reply = await ask(address, RunsRequest(encode_message(SendCall(request))), None, CALL_S)
    answer = decode_answer(reply.body) if isinstance(reply, RunsAnswer) else reply
    if not isinstance(answer, CallResult):
        raise DemoBroken(f"the primary has refused a request: {answer}")
    return request.result_of(answer.answer)
