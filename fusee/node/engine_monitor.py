"""Find out on the node's thread whether the replica's engine could lead (GN-20, GN-21).

The node replicates and votes while the application's loop is blocked, so the protocol alone would
take such a replica for a good successor.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.admin.health.checks import LOOP_SILENT_MS_MAX
from fusee.io.host.loop_probe import LoopProbe

if TYPE_CHECKING:
    from fusee.base.clock import Clock
    from fusee.io.host.wakeup import Wake
    from fusee.node.group_node import GroupNode

PROBE_EVERY_NS = 1_000_000_000


class EngineMonitor:
    """Probes the engine's loop, and tells the node's status and its handover policy."""

    def __init__(self, node: GroupNode, wake_engine: Wake, clock: Clock) -> None:
        self._node = node
        self._clock = clock
        self._probe = LoopProbe(wake_engine, clock)
        self._election_probe = LoopProbe(wake_engine, clock)
        self._due_ns = 0

    def on_elected(self) -> None:
        """Probe the loop ahead of the news, so that no work of the reign can delay the answer."""
        self._election_probe.poll()

    def tick(self) -> None:
        """Probe the loop if that is due, and publish the result. Call on every tick."""
        now_ns, node = self._clock.monotonic_ns(), self._node
        if now_ns >= self._due_ns:
            self._due_ns = now_ns + PROBE_EVERY_NS
            self._probe.poll()
        node.tracker.is_blocked = self._probe.silent_ms > LOOP_SILENT_MS_MAX
        node.handover_policy.has_missed_election = (
            self._election_probe.silent_ms > LOOP_SILENT_MS_MAX
        )
        node.replica.state.is_unfit = node.tracker.is_blocked
