"""Pass a handover request to the engine, which first lets its running steps finish.

    node's thread                                    application's loop
    AdminHandler ── begin ──> HandoverBridge ──────> the engine waits for steps, then hands over
                 <── OperationStarted ──     <────── the steps that were interrupted

The engine has the grace period and a little more. If it does not answer, its loop is assumed to
hang, and the node hands over without it (HO-4). A request to quiesce before the end of an epoch
takes the same way (`fusee.node.quiescence`).
"""

import asyncio
from collections.abc import Callable
from functools import partial

from fusee.base.limits import HANDOVER_GRACE_S, HANDOVER_SETTLE_S
from fusee.base.logging import logger
from fusee.node.quiescence import ENGINE_IS_LATE, QuiesceCallback, ReportInterrupted
from fusee.wire.admin_messages import InterruptedStep, OperationStarted
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.node.group_node import GroupNode

LOGGER = logger("fusee")
HandoverCallback = Callable[[int, float, ReportInterrupted], None]
"""Receives the successor's slot, the grace period in seconds, and the callback for the result."""


class HandoverBridge:
    """Connects one node and its engine for handovers. Each view has at most one in progress."""

    def __init__(self, node: GroupNode, wake_engine: Wake, wake_node: Wake) -> None:
        self._node = node
        self._wake_engine = wake_engine
        self._wake_node = wake_node
        self._on_asked: HandoverCallback = _nothing_runs
        self._in_progress: dict[int, asyncio.Task[OperationStarted]] = {}
        """The handovers in progress, by view. One may outlast its view by its grace (HO-5)."""

    def listen(self, on_asked: HandoverCallback) -> None:
        """Set the callback that is asked for a handover, on the engine's thread."""
        self._on_asked = on_asked

    def listen_for_quiescing(self, on_asked: QuiesceCallback) -> None:
        """Set the callback that is asked to quiesce, on the engine's thread (HO-6)."""

        def ask(reign: int, grace_s: float, take: ReportInterrupted) -> None:
            def resume(cut_off: tuple[InterruptedStep, ...]) -> None:
                take(cut_off)
                self._node.on_quiesced()

            def report(cut_off: tuple[InterruptedStep, ...]) -> None:
                self._wake_node(partial(resume, cut_off))

            self._wake_engine(partial(on_asked, reign, grace_s, report))

        self._node.quiescence.ask_engine = ask

    # ------------------------------------------------------------ the node's thread

    async def begin(self, slot: int, grace_s: float) -> OperationStarted:
        """Start a handover, or join the one in progress. Return once the node is handing over."""
        task = self._in_progress.get(self._node.replica.state.view) or self._start(slot, grace_s)
        # The handover continues if the operator disconnects.
        return await asyncio.shield(task)

    def tick(self) -> None:
        """Hand over to a backup that is better suited (GN-10, GN-23, PG-5). Call each tick."""
        if self._node.replica.state.view in self._in_progress:
            return
        policy = self._node.handover_policy
        if (slot := policy.healthier_successor()) is not None:
            self._give_way(slot, policy.health_problem)
        elif (slot := policy.successor_with_code()) is not None:
            self._give_way(slot, "this replica lacks the code of some open runs")
        elif (found := policy.better_connected_successor()) is not None:
            self._give_way(*found)

    def _give_way(self, slot: int, why: str) -> None:
        name = self._node.replica.state.table.members[slot].name
        if self._node.handover_policy.hang:
            self._node.hand_over(slot)  # The engine could not answer.
        else:
            self._start(slot, HANDOVER_GRACE_S)
        LOGGER.diagnose("unhealthy-primary", "%s; handing over to replica %s", why, name)

    async def close(self) -> None:
        """Cancel the handovers in progress."""
        for task in list(self._in_progress.values()):
            task.cancel()
            await asyncio.wait((task,))

    def _start(self, slot: int, grace_s: float) -> asyncio.Task[OperationStarted]:
        view = self._node.replica.state.view
        task = self._in_progress[view] = asyncio.create_task(self._hand_over(view, slot, grace_s))
        task.add_done_callback(lambda _: self._in_progress.pop(view))
        return task

    async def _hand_over(self, view: int, slot: int, grace_s: float) -> OperationStarted:
        reported: asyncio.Future[tuple[InterruptedStep, ...]] = (
            asyncio.get_running_loop().create_future()
        )

        def report(cut_off: tuple[InterruptedStep, ...]) -> None:
            self._wake_node(partial(_take, reported, cut_off))

        self._wake_engine(partial(self._on_asked, slot, grace_s, report))
        await asyncio.wait((reported,), timeout=grace_s + HANDOVER_SETTLE_S)
        if self._node.replica.state.view == view:
            self._node.hand_over(slot)
        return OperationStarted(reported.result()) if reported.done() else ENGINE_IS_LATE


def _take(
    reported: asyncio.Future[tuple[InterruptedStep, ...]], cut_off: tuple[InterruptedStep, ...]
) -> None:
    if not reported.done():
        reported.set_result(cut_off)


def _nothing_runs(slot: int, grace_s: float, report: ReportInterrupted) -> None:
    """Report no interrupted steps, because no engine is attached yet."""
    report(())
