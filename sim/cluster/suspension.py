"""Suspend a machine, as in a live migration, and resume it after the group has moved on.

The risk is a step that a primary starts on an expired right to act (GN-4). That window lasts
microseconds and would not be hit at random, so the suspension of a primary waits a while for such a
moment.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.engine.ops.step import start_attempt

if TYPE_CHECKING:
    from fusee.node.channel import NodeSnapshot
    from sim.cluster.process import ReplicaProcess

SUSPENSION_MARKS: Final = ("suspend:before-step", "suspend:deposed")
SUSPENDED_US: Final = (30_000, 120_000, 400_000, 400_000, 400_000, 3_000_000)
"""From what nobody notices to what no connection survives."""
WAITS_US: Final = 300_000


class Suspension:
    """A pending suspension of one process's machine."""

    def __init__(self, process: ReplicaProcess, time_us: int) -> None:
        self._process = process
        self._time_us = time_us
        self._latest = process.world.scheduler.after(WAITS_US * process.leads, self._begin)

    def on_news(self, news: NodeSnapshot) -> None:
        """Begin between a commit and the step that has waited for it."""
        process = self._process
        core = process.engine.runtime.core
        committed = news.reached.committed
        if any(at <= committed and action is start_attempt for at, action, _ in core.gate._waiting):
            self._latest.cancel()
            self._begin(is_before_step=True)

    def _begin(self, *, is_before_step: bool = False) -> None:
        process, world = self._process, self._process.world
        process.suspension = None
        if not process.is_open or world.network.is_sound:
            return
        world.marks.hit("fault:suspend")
        if is_before_step:
            world.marks.hit("suspend:before-step")
        world.trace.add(world.now_us, "suspended", world.slot, self._time_us)
        process.suspend(self._time_us)
        world.scheduler.at(process.timetable.wakes_us - 1, self._ends)

    def _ends(self) -> None:
        processes = [machine.process for machine in self._process.world.witness.machines]
        if self._process.leads and sum(one is not None and one.leads for one in processes) > 1:
            self._process.world.marks.hit("suspend:deposed")
