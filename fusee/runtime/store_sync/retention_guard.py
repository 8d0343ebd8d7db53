"""Keep a wrong clock from expiring closed runs and backups (TM-3).

After a restart, a clock that has jumped ahead looks exactly like an outage. Timers must fire in
both cases, but a deletion can wait until an operator has had time to notice.
"""

from collections.abc import Callable

from fusee.base.logging import logger
from fusee.engine.projection.retention import Expired, expired_at
lazy from fusee.base.clock_corrections import ClockCorrections
lazy from fusee.engine.core import Core
lazy from fusee.runtime.engine_node import EngineNode
lazy from fusee.store.reader import Reader

LOGGER = logger("fusee")
JUMP_US = 60_000_000
"""Retention follows a smaller jump, and a smaller lead of group time over the clocks."""
PAUSE_US = 3_600_000_000
"""How long retention waits after a jump."""


class RetentionGuard:
    """Decides up to which time a primary lets things expire. Use it on the application's loop."""

    def __init__(
        self, core: Core, node: EngineNode, index: Reader, monotonic_ns: Callable[[], int]
    ) -> None:
        self._core = core
        self._node = node
        self._index = index
        self._monotonic_ns = monotonic_ns
        self._reign: int | None = None
        self._zero_us = 0
        """The real time at monotonic time 0, as last seen. It changes when the clock jumps."""
        self._paused_until_ns = 0
        self._paused_at_us = 0
        """The group time at which retention stands during a pause."""

    @property
    def corrections(self) -> ClockCorrections:
        """The committed corrections of group time."""
        return self._core.corrections

    def expired(self) -> Expired:
        """Return the expiries that a mark may act on now. Raises `RunStoreDamaged`."""
        return expired_at(self.trusted_us(), self._core.corrections)

    def trusted_us(self) -> int:
        """Return a group time that has really passed, or 0. Raises `RunStoreDamaged`."""
        node, core = self._node, self._core
        if core.corrections_reign != node.reign or not node.may_act_until_ns:
            return 0
        if core.is_paused:
            return 0  # The operator may have restored the backup to read expired runs (AR-8).
        if self._index.state.ts_us < node.inherited[0] - JUMP_US:
            return 0  # The store may still lack the overdue runs that would show a jump.
        now_us, now_ns = node.now_us(), self._monotonic_ns()
        if (ahead_us := node.ahead_us()) > JUMP_US:
            now_us -= ahead_us
        zero_us = now_us - core.corrections.offset_us - now_ns // 1000
        if self._reign == node.reign:
            has_jumped = zero_us - self._zero_us > JUMP_US
        else:
            has_jumped = self._follows_gap(now_us, now_ns)
        if has_jumped:
            self._pause(now_us, now_ns)
        self._reign, self._zero_us = node.reign, zero_us
        return min(now_us, self._paused_at_us) if now_ns < self._paused_until_ns else now_us

    def _follows_gap(self, now_us: int, now_ns: int) -> bool:
        """Return whether this reign began long after the last batch, or during a pause."""
        inherited_us, inherited_ns = self._node.inherited
        if inherited_us and now_us - inherited_us - (now_ns - inherited_ns) // 1000 > JUMP_US:
            return True
        # Nothing records a pause, but it leaves overdue runs behind.
        return self._has_expired(now_us - JUMP_US)

    def _has_expired(self, at_us: int) -> bool:
        expired = expired_at(at_us, self._core.corrections)
        return any(
            (first_us := self._index.first_expiry_us(after_us)) is not None and first_us <= until_us
            for after_us, until_us in expired.ranges()
        )

    def _pause(self, now_us: int, now_ns: int) -> None:
        """Stop at the last recorded time that is older than a pause.

        Such a time is from before the jump, or has outlasted its own pause. Using it lets a program
        that never runs for an hour delete what had expired during its earlier executions.
        """
        if now_ns >= self._paused_until_ns:
            old_us, (inherited_us, _) = now_us - PAUSE_US, self._node.inherited
            closed_us = self._index.last_closed_us(old_us) or 0
            self._paused_at_us = max(1, closed_us, inherited_us if inherited_us <= old_us else 0)
            if self._has_expired(now_us):
                LOGGER.info(
                    "the clock has jumped ahead, or the engine was down. In case the clock is"
                    " wrong, the runs that have expired meanwhile are kept for another hour"
                )
        self._paused_until_ns = now_ns + PAUSE_US * 1000
