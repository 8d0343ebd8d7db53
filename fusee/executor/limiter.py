"""Connect the table of permits to the runner's attempts and to the timers of its event loop."""

from collections.abc import Callable
lazy import asyncio

from fusee.base.logging import logger
from fusee.engine.steps.permits import PermitTable
lazy from fusee.engine.steps.step_task import StepTask
lazy from fusee.executor.attempt import Attempt
lazy from fusee.record.kinds import LimitRule

type TableFactory[T] = Callable[
    [Callable[[StepTask], None], Callable[[LimitRule, LimitRule], None]], T
]
"""Makes a table from its `on_grant` and `on_conflict`."""

LOGGER = logger("fusee")
DELAY_S_MIN = 0.0005
"""A loop may round a shorter delay down to zero, and would then spin until the time has come."""


class Limiter:
    """Holds the attempts of limited steps until they have their permits. Use it on the loop."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        monotonic_ns: Callable[[], int],
        on_grant: Callable[[Attempt], None],
    ) -> None:
        """`on_grant` takes an attempt that has its permits. It must only queue the attempt."""
        self.table: PermitTable[StepTask] = PermitTable(
            monotonic_ns, self._granted, self._call_at, self._warn_of_conflict
        )
        self._loop = loop
        self._monotonic_ns = monotonic_ns
        self._on_grant = on_grant
        self._waiting: dict[StepTask, Attempt] = {}
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due_ns = 0
        self._is_closed = False

    def replace_table[T: PermitTable[StepTask]](self, create: TableFactory[T]) -> T:
        """Use another kind of table, before any attempt has asked for permits."""
        self.table = table = create(self._granted, self._warn_of_conflict)
        return table

    def request(self, attempt: Attempt) -> None:
        """Ask for the permits of an attempt. `on_grant` may be called before this returns."""
        task = attempt.task
        self._waiting[task] = attempt
        task.awaits_permit = True
        self.table.request(task, task.call.options.limits or ())

    def release(self, attempt: Attempt) -> None:
        """Return the permits of an attempt, if it has any."""
        if attempt.has_permits:
            attempt.has_permits = False
            self.table.release(attempt.task)

    def withdraw(self, task: StepTask) -> Attempt | None:
        """Remove and return an attempt if it is waiting for its permits."""
        attempt = self._waiting.pop(task, None)
        if attempt is not None:
            task.awaits_permit = False
            self.table.withdraw(task)
        return attempt

    def withdraw_all(self) -> None:
        """Drop all attempts that are waiting for their permits."""
        for task in list(self._waiting):
            self.withdraw(task)

    def close(self) -> None:
        """Cancel the timer, and set no other."""
        self._is_closed = True
        if self._timer is not None:
            self._timer.cancel()

    def _granted(self, task: StepTask) -> None:
        task.awaits_permit = False
        self._on_grant(self._waiting.pop(task))

    def _call_at(self, due_ns: int) -> None:
        if self._is_closed or (self._timer is not None and self._timer_due_ns <= due_ns):
            return
        if self._timer is not None:
            self._timer.cancel()
        delay_s = max((due_ns - self._monotonic_ns()) / 1e9, DELAY_S_MIN)
        self._timer, self._timer_due_ns = self._loop.call_later(delay_s, self._on_timer), due_ns

    def _on_timer(self) -> None:
        self._timer = None
        self.table.advance()
        if (due_ns := self.table.next_due_ns) is not None:
            self._call_at(due_ns)

    def _warn_of_conflict(self, rule: LimitRule, first: LimitRule) -> None:
        LOGGER.diagnose(
            "conflicting-limit",
            "limit '%s' is defined both as %s and as %s, and the first definition applies;"
            " define it once, at the top level of a module",
            rule.name,
            first.text(),
            rule.text(),
            subject=rule.name,
        )
