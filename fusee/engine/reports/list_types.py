"""Requests and results for listing and counting runs. `fusee.search` has the query language."""

import operator
from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from fusee.engine.reports.control_info import ControlEvent
from fusee.engine.reports.describe import RunListRow

PAGE_RUNS = 100
"""The default number of runs in one page of a list."""

HoldReasons = Mapping[tuple[str, int], str]
"""The reason why each held run is held, by ID and ordinal. Only a live engine knows this."""
NO_CODE: Final = "no-code"
"""The reason for holding a run whose workflow version is not registered."""


class ListRequest(msgspec.Struct, frozen=True):
    """A request for one page of runs. The page begins after `cursor`.

    `keys` are the search attributes that the caller has declared, with their kinds. The query may
    use them even if no run has them.
    """

    query: str = ""
    limit: int = PAGE_RUNS
    cursor: str | None = None
    keys: dict[str, int] = {}


class RunPage(msgspec.Struct, frozen=True):
    """One page of runs. `cursor` requests the next page, and is None on the last one."""

    rows: list[RunListRow]
    cursor: str | None = None


def _on_total[T](operation: Callable[[int, Any], T]) -> Callable[[RunCount, RunCount | float], T]:
    """Return a method that applies an operator to a count's total and to a number or a count."""

    def method(self: RunCount, other: RunCount | float) -> T:
        return operation(self.total, other.total if isinstance(other, RunCount) else other)

    return method


class RunCount(msgspec.Struct, frozen=True, eq=False):
    """The number of matching runs, also by group if the query has `GROUP BY`.

    It behaves as its `total` in conditions, comparisons, arithmetic and formatting. Two counts are
    equal only if their groups are equal too.
    """

    total: int
    groups: dict[str | None, int] = {}
    """The count for each value of the grouping field, as text. The key None counts the runs
    without a value.
    """

    def __bool__(self) -> bool:
        return self.total != 0

    def __index__(self) -> int:
        return self.total

    def __hash__(self) -> int:
        return hash(self.total)

    def __eq__(self, other: object) -> bool:
        if isinstance(other, RunCount):
            return (self.total, self.groups) == (other.total, other.groups)
        return self.total == other

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __str__(self) -> str:
        return repr(self) if self.groups else str(self.total)

    def __format__(self, specification: str) -> str:
        return format(self.total, specification) if specification else str(self)

    def __neg__(self) -> int:
        return -self.total

    __lt__ = _on_total(operator.lt)
    __le__ = _on_total(operator.le)
    __gt__ = _on_total(operator.gt)
    __ge__ = _on_total(operator.ge)
    __add__ = __radd__ = _on_total(operator.add)
    __mul__ = __rmul__ = _on_total(operator.mul)
    __sub__ = _on_total(operator.sub)
    __truediv__ = _on_total(lambda total, other: total / other)
    __floordiv__ = _on_total(lambda total, other: total // other)
    __mod__ = _on_total(operator.mod)
    __rsub__ = _on_total(lambda total, other: other - total)
    __rtruediv__ = _on_total(lambda total, other: other / total)
    __rfloordiv__ = _on_total(lambda total, other: other // total)
    __rmod__ = _on_total(lambda total, other: other % total)


class BulkFailure(msgspec.Struct, frozen=True):
    """A run that has refused a bulk call, and is unchanged."""

    id: str
    ordinal: int | None
    """None if the caller has named the run by its ID alone."""
    message: str


class BulkResult(msgspec.Struct, frozen=True):
    """The outcome of a bulk call. At its end, the four counts add up to `total`."""

    total: int
    """How many runs the call has selected."""
    done: int = 0
    """How many have got the call, now or in an earlier attempt with the same request ID."""
    unchanged: int = 0
    """How many were in the wanted state already, such as paused runs in a pause."""
    skipped: int = 0
    """How many had ended, had got a later run, or no longer matched when it was their turn."""
    failed: int = 0
    """How many have refused the call."""
    failures: list[BulkFailure] = []
    """The first 1,000 of those, with their reasons."""


class QueueInfo(msgspec.Struct, frozen=True):
    """One queue as `engine.queues.list()` returns it. A bound that does not apply is None.

    Attributes:
        name: The queue's name.
        concurrency: How many runs may have a slot.
        concurrency_per_key: How many runs of one key may have a slot.
        rate: How many runs may be admitted in each period.
        per_s: That period, in seconds.
        burst: How many runs may be admitted at once.
        max_waiting: How many runs may wait.
        is_paused: Whether the queue admits no run.
        is_changed: Whether `engine.queues.set` has replaced a bound that the code declares.
        waiting: How many runs wait. Delayed and paused runs do not.
        running: How many runs have a slot.
        held: How many of those are held. They keep their slots.
        paused: How many of those are paused. They keep their slots.
        admitted: How many runs were admitted since this process began to lead.
        waited_s: The total time for which those runs had waited.
        control_events: Its newest 20 changes, oldest first, with who made them and why.
    """

    name: str
    concurrency: int | None
    concurrency_per_key: int | None
    rate: int | None
    per_s: float | None
    burst: int | None
    max_waiting: int | None
    is_paused: bool
    is_changed: bool
    waiting: int
    running: int
    held: int
    paused: int
    admitted: int
    waited_s: float
    control_events: list[ControlEvent] = []
