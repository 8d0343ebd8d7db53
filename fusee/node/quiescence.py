"""Hold back the end of an epoch until the engine's running steps have finished (HO-6, HO-7).

    the epoch may end ──> the engine quiesces ──it reports, or its time is up──> the last batch
                                                   └── the change has lapsed ──> a new view

Every epoch begins with a view change, which ends the primary's reign and cuts off its steps. So the
engine first *quiesces* as it does before a handover: it starts no new work, and gives the running
functions a grace period. Only the end of the reign lets it work again.
"""

from collections.abc import Callable

from fusee.base.limits import HANDOVER_GRACE_S, HANDOVER_SETTLE_S
from fusee.wire.admin_messages import InterruptedStep, OperationStarted
lazy from fusee.base.clock import Clock
lazy from fusee.vr.state import ReplicaState

SETTLE_NS = round(HANDOVER_SETTLE_S * 1e9)
ENGINE_IS_LATE = OperationStarted(
    note="its application did not answer in time, so the steps that run there will run again"
)
"""The report about an engine that has not answered within its grace period (HO-4)."""
ReportInterrupted = Callable[[tuple[InterruptedStep, ...]], None]
"""Receives the steps that were interrupted."""
QuiesceCallback = Callable[[int, float, ReportInterrupted], None]
"""Receives the reign, the grace period in seconds, and the callback for the result."""


class Quiescence:
    """What a primary knows about its engine's quiescing. Use it on the node's thread."""

    def __init__(self, state: ReplicaState, clock: Clock) -> None:
        self.ask_engine: QuiesceCallback | None = None
        """None while no engine is attached, so that no step can be running."""
        self._state = state
        self._clock = clock
        self._grace_s = HANDOVER_GRACE_S
        self._view = -1
        """The last view in which the engine was asked."""
        self._report: OperationStarted | None = None
        self._until_ns = 0
        """When the engine must have reported; after its report, when the epoch must be ending."""

    @property
    def has_begun(self) -> bool:
        """Whether the engine was asked to quiesce in the current view."""
        return self._view == self._state.view and self._state.is_normal

    def report_of(self, view: int) -> OperationStarted:
        """Return what quiescing has interrupted in a view."""
        return self._report if view == self._view and self._report else OperationStarted()

    def set_grace(self, grace_s: float) -> None:
        """Set the grace period. One that has begun can only become shorter."""
        self._grace_s = grace_s
        if self.has_begun and self._report is None:
            self._until_ns = min(self._until_ns, self._ask())

    def may_end_epoch(self) -> bool:
        """Return whether the engine has quiesced. The first call in a view asks it to."""
        if self.ask_engine is None:
            return True
        if not self.has_begun:
            self._view, self._report = self._state.view, None
            self._until_ns = self._ask()
        self._check_engine()
        return self._report is not None

    def is_in_vain(self) -> bool:
        """Return whether the engine has quiesced, but the epoch has not begun to end in time."""
        if not self.has_begun or self._state.ending is not None:
            return False
        self._check_engine()
        return self._clock.monotonic_ns() >= self._until_ns

    def _ask(self) -> int:
        """Ask the engine, and return the time by which it must have answered."""
        assert self.ask_engine is not None
        view = self._view
        self.ask_engine(view, self._grace_s, lambda cut: self._take(view, OperationStarted(cut)))
        return self._clock.monotonic_ns() + round(self._grace_s * 1e9) + SETTLE_NS

    def _check_engine(self) -> None:
        if self._clock.monotonic_ns() >= self._until_ns:
            self._take(self._view, ENGINE_IS_LATE)

    def _take(self, view: int, report: OperationStarted) -> None:
        if view == self._view and self._report is None:
            self._report, self._until_ns = report, self._clock.monotonic_ns() + SETTLE_NS
